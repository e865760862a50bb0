import { EventEmitter } from 'node:events'

/** An EventEmitter with typed events. `eventNames` has no exact type, so that new events are no type errors. */
export class Emitter<Events extends Record<keyof Events, unknown[]>> extends EventEmitter<Events> {
  /** @hidden */
  // biome-ignore lint/suspicious/noExplicitAny: a program may expect the names of the release it was written for.
  override eventNames(): any[] {
    return super.eventNames()
  }
}
