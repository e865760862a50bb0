import type { Channel } from '../channel/channel.js'
import type { EmbeddedBackend } from '../embedded/embedded-backend.js'
import type { UserGroup } from '../users/user-directory.js'

const USERS_TOPIC = '~users'

/** How `Users` finds the sessions of other members, if each member holds only some. */
export function userGroupOf(channel: Channel, home: EmbeddedBackend): UserGroup {
  return {
    holding: key => home.holding(key),
    watch: key => home.watch(key),
    openRpc: handler => channel.rpc(USERS_TOPIC, handler),
    members: () => channel.hosts,
    onMember: listener => {
      channel.on('memberAdded', ({ id, isGuest }) => {
        if (isGuest !== true) listener(id, true)
      })
      channel.on('memberDisappeared', ({ id }) => listener(id, false))
    },
  }
}
