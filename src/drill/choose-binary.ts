/** Chooses the etcd binary that a drill starts. */
import { join } from 'node:path';
import { refused, WardenError } from '../errors.ts';
import { isScript, listUnits, readUnitBinary } from '../platform/instances/units.ts';
import type { EtcdMinor } from '../restore/build/types.ts';
import { chooseMinor } from '../restore/build/release.ts';
import { type EtcdBinary, findEtcd } from '../restore/build/versions.ts';

interface ScratchServer {
  readonly etcd: EtcdBinary | undefined;
  readonly minor: EtcdMinor;
  /** Set when there is no etcd to start. */
  readonly why: string | undefined;
}

/**
 * Uses the configured binary, or else the first that fits of the one on the PATH and those of this host's units.
 * @param version the etcd version of the backup, or empty if unknown
 * @param configured the etcd binary that the user specified
 * @throws WardenError `refused` if the specified etcd cannot start on the backup; `usage`, `refused` if no release can
 */
export async function chooseServer(
  version: string,
  configured: string | undefined,
  signal: AbortSignal,
  root = '/',
): Promise<ScratchServer> {
  const backup = version === '' ? undefined : version;
  const preferred = await tryBinary(configured, backup, signal);
  if (typeof preferred !== 'string') return preferred;
  // A user who specifies an etcd binary expects it to start. Checking only the files would hide the problem.
  if (configured !== undefined)
    throw refused(
      `cannot start etcd for this drill: ${preferred}`,
      'specify a different binary with drill.etcd (--drill-etcd). Without an etcd binary, only the restored files are checked, which is a weaker check',
    );

  const reasons = new Set([preferred]);
  for (const unit of await listUnits(root, signal)) {
    const binary = await readUnitBinary(unit, root);
    // A script may ignore its arguments, and start the real member.
    if (binary === undefined || (await isScript(join(root, binary.path)))) continue;
    const found = binary.isTrusted
      ? await tryBinary(join(root, binary.path), backup, signal)
      : `another user may change ${binary.path}, so it is only run if drill.etcd names it`;
    if (typeof found !== 'string') return found;
    reasons.add(found);
  }
  return { etcd: undefined, minor: minorFor(undefined, backup), why: [...reasons].join(', and ') };
}

/** @returns the reason if the binary cannot start on the backup */
async function tryBinary(path: string | undefined, backup: string | undefined, signal: AbortSignal): Promise<ScratchServer | string> {
  const etcd = await findEtcd(path, signal);
  if (typeof etcd === 'string') return etcd;
  try {
    return { etcd, minor: minorFor(etcd.minor, backup), why: undefined };
  } catch (error) {
    if (!(error instanceof WardenError)) throw error;
    return error.message;
  }
}

function minorFor(requested: EtcdMinor | undefined, backup: string | undefined): EtcdMinor {
  return chooseMinor({ requested, backup, head: undefined, installed: undefined }).minor;
}
