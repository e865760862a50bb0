/** The release that this build must upgrade from and roll back to. */
export const LAST_RELEASE = { version: '0.9.0', commit: '77dafe9f740125e4af7afd00450b2c875133ec85' } as const
