import { constants } from 'node:os'

/** The `errno` of an error that says that a disk quota is reached. NaN on Windows. */
export const QUOTA_ERRNO: number = -constants.errno.EDQUOT
