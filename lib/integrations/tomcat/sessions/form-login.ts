import { box, javaString, unbox } from '../java/classes.js'
import { restore, store } from '../java/stored-value.js'
import { valuesOf } from '../java/tree.js'
import { type Action, actionOf } from './delta.js'
import { type JavaSession, NOTES } from './java-session.js'

const FORM = actionOf('authType', store(javaString('FORM')))

/** What Tomcat's FORM login does besides setting the principal. While it waits for the form, it allows only two idle minutes. */
export function loginActions({ savedRequest, expectedId }: JavaSession): Action[] {
  if ((savedRequest ?? expectedId) === undefined) return [FORM]
  const saved = restore(savedRequest)
  const field = saved?.kind === 'object' ? valuesOf(saved).get('originalMaxInactiveInterval') : undefined
  // In older Tomcats it is an `int`, which is -1 if the limit was not changed.
  const seconds = typeof field === 'object' ? unbox(field)?.value : Number(field) > 0 ? field : undefined
  const limit = seconds === undefined ? [] : [actionOf('maxInterval', store(box('int', seconds)))]
  return [FORM, ...limit, ...[...NOTES.keys()].map(name => actionOf('note', undefined, name))]
}
