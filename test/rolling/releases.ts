/** The commits of the releases that this build must upgrade from and roll back to. */
export const RELEASES = {
  '0.2.0': 'f87fec747795ae0542224ce4eca2bc0ef1784dc5',
  '0.3.0': 'a649805f47567e3d8e5ebb756fa017c57f9b1017',
  '0.4.0': 'dfa8d0e00ad54664da565bb2236a84eb85e01b2a',
  '0.5.0': '9d767549c30a4d79a7e8f40919a7cb3f31defc4c',
  '0.6.0': '29b5113a34474c23cc9ed290cac95bf7717511d9',
  '0.7.0': 'f4c7fc523b0b2fa653d093898eb6885e84391b64',
  '0.8.0': '4a92f559ef71c7ab726dcbde8b1a018d2eed3e35',
} as const
