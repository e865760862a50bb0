import { endsAndDrains, inBrowser } from '../helpers/dashboard.js'
import { redisGroup } from './redis-group.js'

inBrowser('End and Drain work with Redis', async (t, browser) => {
  const { member } = await redisGroup(t)
  await endsAndDrains(t, browser, await member('a'), await member('b'))
})
