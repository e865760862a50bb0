import { Controller, Get, Module } from '@nestjs/common'
import { APP_GUARD, NestFactory } from '@nestjs/core'
import { ExpressAdapter } from '@nestjs/platform-express'
import { ThrottlerGuard, ThrottlerModule, type ThrottlerStorage } from '@nestjs/throttler'
import type { ExecutionContext } from 'ava'

const HOUR = 3_600

/** Serves a NestJS application that allows five requests an hour, and returns its URL. */
export async function nestServer(t: ExecutionContext, storage: ThrottlerStorage): Promise<string> {
  class Pages {
    home(): void {}
  }
  class App {}
  Get()(Pages.prototype, 'home', Object.getOwnPropertyDescriptor(Pages.prototype, 'home')!)
  Controller()(Pages)
  const throttlers = [{ limit: 5, ttl: HOUR * 1_000, blockDuration: 3 * HOUR * 1_000 }]
  Module({
    imports: [ThrottlerModule.forRoot({ throttlers, storage })],
    controllers: [Pages],
    providers: [{ provide: APP_GUARD, useClass: ThrottlerGuard }],
  })(App)
  const app = await NestFactory.create(App, new ExpressAdapter(), {
    logger: false,
    abortOnError: false,
    forceCloseConnections: true,
  })
  t.teardown(() => app.close())
  await app.listen(0, '127.0.0.1')
  return await app.getUrl()
}
