/** Formats that must be unpacked with another tool. zstd and age are not listed, because etcd-warden reads them. */
export interface PackedFormat {
  readonly name: string;
  /** The command that prints the content of FILE. */
  readonly unpack: string;
}

/** Each format is recognized by its magic bytes (as latin1) at an offset. */
const FORMATS: readonly (readonly [at: number, bytes: string, name: string, unpack: string])[] = [
  [0, '\x1f\x8b', 'a gzip file', 'gzip -dc FILE'],
  [0, '\xfd7zXZ\0', 'an xz file', 'xz -dc FILE'],
  [0, 'BZh', 'a bzip2 file', 'bzip2 -dc FILE'],
  [0, '\x04\x22\x4d\x18', 'an lz4 file', 'lz4 -dc FILE'],
  [0, 'PK\x03\x04', 'a zip file', 'unzip -p FILE'],
  [257, 'ustar', 'a tar archive', 'tar -xOf FILE NAME'],
];

export function packedFormat(start: Buffer): PackedFormat | undefined {
  const found = FORMATS.find(([at, bytes]) => start.toString('latin1', at, at + bytes.length) === bytes);
  return found && { name: found[2], unpack: found[3] };
}
