/** Packs a manifest into a field of a hold. The result fits the size limit of a check, and unpacks to the same bytes. */
import { deflateSync, inflateSync } from 'node:zlib';
import { WardenError } from '../errors.ts';
import { FACT_MAX_BYTES } from './facts.ts';
import { decodeManifest, MANIFEST_MAX_BYTES } from './manifest.ts';
import type { Manifest } from './types.ts';

/** Reserves space for the other fields of the hold, including a long reason in multibyte characters. */
const RESERVED_BYTES = 1800;

/** @returns undefined if the result is too long, for example because of many warnings */
export function packManifest(bytes: Uint8Array): string | undefined {
  const text = deflateSync(bytes, { level: 9 }).toString('base64');
  return text.length > FACT_MAX_BYTES - RESERVED_BYTES ? undefined : text;
}

/** @throws WardenError `manifest-invalid` and no other error, for any input */
export function unpackManifest(text: string): { readonly manifest: Manifest; readonly bytes: Buffer } {
  let bytes: Buffer;
  try {
    bytes = inflateSync(Buffer.from(text, 'base64'), { maxOutputLength: MANIFEST_MAX_BYTES });
  } catch (cause) {
    throw new WardenError('manifest-invalid', 'the manifest in this hold cannot be unpacked', { cause });
  }
  const decoded = decodeManifest(bytes);
  if (decoded.kind === 'manifest') return { manifest: decoded.manifest, bytes };
  throw new WardenError('manifest-invalid', `the manifest in this hold has schema ${decoded.schema}`);
}
