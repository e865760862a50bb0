/** The text of each file of the page, by its name. `embed.mjs` writes this module. */
export declare const FILES: Readonly<Record<string, string>>
