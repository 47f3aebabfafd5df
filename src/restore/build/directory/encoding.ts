/** Encodes protobuf fields, and JSON as Go's encoding/json does. The result must match etcd's output byte for byte. */
import type { NewMember } from '../../../etcd/types.ts';
import { varintBytes } from '../../../mvcc/protobuf.ts';

/** Encodes a varint field. Unlike protobuf libraries, this also writes zero. */
export function numberField(field: number, value: bigint | number): Buffer {
  return Buffer.from([...varintBytes(BigInt(field << 3)), ...varintBytes(BigInt(value))]);
}

export function bytesField(field: number, value: Uint8Array): Buffer {
  return Buffer.concat([Buffer.from([...varintBytes(BigInt((field << 3) | 2)), ...varintBytes(BigInt(value.length))]), value]);
}

/** Encodes a member that has never started, so it has no client URLs. JSON.stringify cannot write a 64-bit ID. */
export function memberJson({ id, peerUrls, name }: NewMember): Buffer {
  return Buffer.from(`{"id":${id},${peerUrlsPart(peerUrls)},"name":${goString(name)}}`);
}

export function raftAttributesJson(peerUrls: readonly string[]): string {
  return `{${peerUrlsPart(peerUrls)}}`;
}

/** Quotes a string as Go does, which also escapes `<`, `>`, `&`, U+2028 and U+2029 for use in HTML. */
export function goString(text: string): string {
  return JSON.stringify(text.toWellFormed()).replace(
    /[<>&\u2028\u2029]/g,
    (char) => `\\u${char.charCodeAt(0).toString(16).padStart(4, '0')}`,
  );
}

function peerUrlsPart(urls: readonly string[]): string {
  return `"peerURLs":[${urls.map(goString).join(',')}]`;
}
