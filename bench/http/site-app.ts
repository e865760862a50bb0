import { randomBytes } from 'node:crypto'
import { promisify } from 'node:util'
import { Router } from 'express'

interface Shopper {
  passport?: { user: string }
  cart?: unknown[]
  clicks?: number
}

export const CART_SIZE = 5

/** A shop whose sessions hold about 1 KB. Every page shows the user, the size of the cart and a counter. */
export function siteRoutes(): Router {
  return Router().get('/:action/:user', async (req, res) => {
    const { action, user } = req.params
    if (action === 'logout') await promisify(req.session.destroy).call(req.session)
    if (action === 'login') {
      await promisify(req.session.regenerate).call(req.session)
      const cart = [...Array(CART_SIZE).keys()].map(sku => ({ sku, title: `Tea no. ${sku}`, euros: 4.2, amount: 2 }))
      Object.assign(req.session, { passport: { user }, cart, clicks: 0, accessToken: randomBytes(300).toString('hex') })
    }
    const shopper = (req.session ?? {}) as Shopper
    if (action === 'write') shopper.clicks = Number(shopper.clicks) + 1
    res.send([shopper.passport?.user, shopper.cart?.length, shopper.clicks].join())
  })
}
