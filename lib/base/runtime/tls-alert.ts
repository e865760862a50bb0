import type { StreamHandlers } from './runtime.js'

/** First byte of a TLS alert. A frame in clear text never begins with it. */
const ALERT_BYTE = 0x15

/**
 * For a connection that is dialled in clear text. A member that encrypts closes it, and with OpenSSL 3.5 sends an alert first. The
 * returned handlers drop that alert, so that it does not count as a response.
 */
export function ignoringTlsAlert(handlers: StreamHandlers): StreamHandlers {
  let isAlert: boolean | undefined
  return {
    ...handlers,
    data(bytes) {
      isAlert ??= bytes[0] === ALERT_BYTE
      if (!isAlert) handlers.data(bytes)
    },
  }
}
