import { redirect } from '@sveltejs/kit'
import type { Actions, PageServerLoad } from './$types'

export const load: PageServerLoad = ({ locals }) => ({ user: locals.session.principal })

export const actions: Actions = {
  async login({ locals, request }) {
    // A real application checks a password first.
    await locals.session.login(String((await request.formData()).get('name')), { keep: [] })
    redirect(303, '/')
  },
  async logout({ locals }) {
    await locals.session.logout()
    redirect(303, '/')
  },
}
