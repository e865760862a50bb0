import { randomBytes } from 'node:crypto'
import { promisify } from 'node:util'
import { type Request, Router } from 'express'

interface Shopper {
  passport?: { user: string }
  cart?: unknown[]
  clicks?: number
}

export const CART_SIZE = 5
/** The user, the cart and the counter as JSON. A token makes up the rest of a session. */
const FIXED_BYTES = 300

export const userAt = (n: number): string => `shopper${n}`

/** Begins a new session with the user in it, as Passport does. */
export async function logIn(req: Request, user: string, bytes: number): Promise<void> {
  await promisify(req.session.regenerate).call(req.session)
  const cart = [...Array(CART_SIZE).keys()].map(sku => ({ sku, title: `Tea no. ${sku}`, euros: 4.2, amount: 2 }))
  const accessToken = randomBytes(Math.max(0, bytes - FIXED_BYTES) >> 1).toString('hex')
  Object.assign(req.session, { passport: { user }, cart, clicks: 0, accessToken })
}

/** A shop whose sessions hold about so many bytes. Every page shows the user, the size of the cart and a counter. */
export function siteRoutes(bytes: number): Router {
  return Router().get('/:action/:user', async (req, res) => {
    const { action, user } = req.params
    if (action === 'logout') await promisify(req.session.destroy).call(req.session)
    if (action === 'login') await logIn(req, user, bytes)
    const shopper = (req.session ?? {}) as Shopper
    if (action === 'write') shopper.clicks = Number(shopper.clicks) + 1
    res.send([shopper.passport?.user, shopper.cart?.length, shopper.clicks].join())
  })
}
