import { endsAndDrains, inBrowser } from '../helpers/dashboard.js'
import { postgresGroup, sharedServer } from './postgres-group.js'

const server = sharedServer()

inBrowser('End and Drain work with PostgreSQL', async (t, browser) => {
  const { member } = postgresGroup(t, server())
  await endsAndDrains(t, browser, await member('a'), await member('b'))
})
