import { NextResponse } from 'next/server'
import { withSession } from './session'

export const proxy = (request: Request) => withSession(request, () => NextResponse.next())
export const config = { matcher: '/((?!_next/|ready$|admin$|admin/).*)' }
