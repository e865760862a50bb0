import { readSession, withSession } from '../session'

async function login(form: FormData) {
  'use server'
  // A real application checks a password first.
  await withSession(session => session.login(String(form.get('name')), { keep: [] }))
}

async function logout() {
  'use server'
  await withSession(session => session.logout())
}

export default async function Page() {
  const { principal } = await readSession()
  return (
    <form action={principal ? logout : login}>
      <h1>{`Hello ${principal ?? 'stranger'}`}</h1>
      {!principal && <input name="name" aria-label="Name" required />}
      <button type="submit">{principal ? 'Log out' : 'Log in'}</button>
    </form>
  )
}
