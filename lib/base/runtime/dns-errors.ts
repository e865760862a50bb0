/** Whether a failed lookup proves that the name has no addresses. After any other error it may have some. */
export function isNoSuchName({ code }: { readonly code?: string | undefined }): boolean {
  return code === 'ENOTFOUND' || code === 'ENODATA'
}
