/** Builds the stored object for `backup.files`: a tar archive, compressed and always encrypted. */
import { createHash } from 'node:crypto';
import { hostname } from 'node:os';
import { crc32 } from 'node:zlib';
import { createHeader } from '../../archive/age/age.ts';
import { createPayloadSealer } from '../../archive/age/age-payload.ts';
import { createFrameCompressor, FRAME_LENGTH } from '../../archive/zstd/frames.ts';
import { MAX_FILE_PATHS } from '../../format/manifest.ts';
import type { StoredFiles } from '../../format/types.ts';
import { release } from '../../store/release-buffer.ts';
import { crcHex } from '../../store/spool-reader.ts';
import { pushAll } from '../../util/values.ts';
import { writeTar } from '../../archive/tar.ts';
import { FilesReader, type FileObserver, type FileProblem, type ReadLimits } from './read.ts';

export interface ArchivedFiles {
  /** Undefined if there was nothing to store. It is held in memory, because {@link ReadLimits} keep it small. */
  readonly object: { readonly body: Buffer; readonly files: StoredFiles } | undefined;
  readonly problems: readonly FileProblem[];
}

/** Limits the total length of the recorded paths, so that they leave enough space in the manifest. */
const MAX_TOTAL_PATH_LENGTH = 1024;
/** The names in kubeadm and in cfssl. RKE2 and k3s keep their CA keys in etcd, encrypted with the server token. */
const CA_KEY = /[/-]ca(?:\.key|-key\.pem)$|\/server\/token$/;

/**
 * @param recipients at least one
 * @throws WardenError `config-invalid` for an invalid recipient, or the signal's abort reason
 */
export async function archiveFiles(
  paths: readonly string[],
  recipients: readonly string[],
  signal: AbortSignal,
  limits?: ReadLimits,
  onFile?: FileObserver,
): Promise<ArchivedFiles> {
  if (recipients.length === 0) throw new Error('files are never stored unencrypted');
  const { header, key } = await createHeader(recipients);
  const payload = createPayloadSealer(key.payloadKey);
  const compressor = createFrameCompressor(1);
  const chunks: Buffer[] = [header];
  const caKeys: string[] = [];
  const reader = new FilesReader(signal, limits, (path, content) => {
    if (CA_KEY.test(path) && content.length > 0) caKeys.push(path);
    onFile?.(path, content);
  });
  try {
    const block = Buffer.allocUnsafeSlow(FRAME_LENGTH);
    let used = 0;
    const flush = async (): Promise<void> => {
      const frame = await compressor.compress(block.subarray(0, used));
      pushAll(chunks, payload.seal(frame));
      compressor.done(frame);
      used = 0;
    };
    for await (const bytes of writeTar(reader.read(paths))) {
      for (let at = 0; at < bytes.length;) {
        const copied = bytes.copy(block, used, at);
        at += copied;
        used += copied;
        if (used === FRAME_LENGTH) await flush();
      }
    }
    if (used > 0) await flush();
  } finally {
    compressor.close();
  }
  const { problems, count, bytes: plainBytes } = reader;
  if (count === 0) return { object: undefined, problems };
  pushAll(chunks, payload.end());
  const body = Buffer.concat(chunks);
  chunks.forEach(release);
  const sums = { sha256: createHash('sha256').update(body).digest('hex'), crc32: crcHex(crc32(body)) };
  const recorded = { paths: truncatePaths(reader.paths), ...(caKeys.length > 0 && { caKeys: truncatePaths(caKeys.toSorted()) }) };
  return {
    object: { body, files: { host: hostname(), ...recorded, count, plainBytes, bytes: body.length, ...sums } },
    problems,
  };
}

function truncatePaths(paths: readonly string[]): readonly string[] {
  let length = 0;
  return paths.slice(0, MAX_FILE_PATHS).filter((path) => (length += path.length) <= MAX_TOTAL_PATH_LENGTH);
}
