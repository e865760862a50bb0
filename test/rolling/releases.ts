/** The release that this build must upgrade from and roll back to. */
export const LAST_RELEASE = { version: '0.10.0', commit: 'f6de72ba67b21a20237b76f1e82623cbebf443e6' } as const
