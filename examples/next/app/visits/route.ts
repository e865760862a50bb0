import { withSession } from '../../session'

export function GET(request: Request) {
  return withSession(request, session => {
    session.visits = (session.visits ?? 0) + 1
    return Response.json(session.visits)
  })
}
