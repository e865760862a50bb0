import { Controller, Get, Param, Post, Session } from '@nestjs/common'
import type { RequestSession } from 'tribeline/http'

@Controller()
export class AppController {
  @Get()
  hello(@Session() session: RequestSession) {
    return { hello: session.principal ?? 'stranger' }
  }

  @Post('login/:name')
  async login(@Session() session: RequestSession, @Param('name') name: string) {
    // A real application checks a password first.
    await session.login(name, { keep: [] })
  }

  @Post('logout')
  async logout(@Session() session: RequestSession) {
    await session.logout()
  }
}
