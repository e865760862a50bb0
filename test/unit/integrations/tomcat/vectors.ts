import { readFileSync } from 'node:fs'
import { JavaReader } from '../../../../lib/integrations/tomcat/java/stream-reader.js'
import { readMessage, type SessionMessage } from '../../../../lib/integrations/tomcat/sessions/messages.js'
import { type ChannelData, decodeData } from '../../../../lib/integrations/tomcat/tribes/frames.js'

/** Packets and streams that Apache Tomcat 10.1.60 has written, with OpenJDK 17. */
const VECTORS = JSON.parse(readFileSync('test/vectors/tribes.json', 'utf8')) as Record<string, string>

export const vectorNames = (pattern: RegExp): string[] => Object.keys(VECTORS).filter(name => pattern.test(name))
export const vector = (name: string): Buffer => Buffer.from(VECTORS[name] as string, 'hex')
export const dataIn = (name: string): ChannelData => decodeData(vector(name).subarray(11, -7))
export const messageIn = (name: string): SessionMessage => readMessage(new JavaReader(dataIn(name).message).object()!)!
