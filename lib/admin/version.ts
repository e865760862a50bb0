/** The version in package.json, which members report to each other. */
export const VERSION = '0.11.0'
