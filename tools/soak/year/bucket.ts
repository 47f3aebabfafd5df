/** A bucket of a real S3 server on the shifted clock. The server has no lifecycle rules, so this module reports and applies one. */
import { rmSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { type FaultAction, type S3FaultProxy, startS3FaultProxy } from '../../../test/support/stores/s3-fault-proxy.ts';
import type { Gateway } from '../../../test/support/stores/s3-gateway.ts';
import { DAY_MS, redate } from './clock.ts';
import { listFiles } from './files.ts';

export interface Bucket extends AsyncDisposable {
  readonly name: string;
  readonly proxy: S3FaultProxy;
  /** Where the server keeps the objects. */
  readonly directory: string;
  /** Call this before the clock jumps. */
  redateUploads(): void;
  applyLifecycle(): void;
  clearFaults(): void;
}

/** S3 rounds the time of an expiry up to the next midnight in UTC. */
export function hasExpired(writtenMs: number, expiryDays: number, nowMs: number): boolean {
  return (Math.ceil(writtenMs / DAY_MS) + expiryDays) * DAY_MS <= nowMs;
}

export async function createBucket(gateway: Gateway, name: string, expiryDays: number | undefined): Promise<Bucket> {
  await gateway.createBucket(name);
  const directory = join(gateway.root, name);
  const uploads = new Set<string>();
  const proxy = await startS3FaultProxy(gateway.endpoint, ({ verb, path }) => {
    const url = new URL(path, gateway.endpoint);
    for (const file of uploads) redate(file);
    if (verb === 'PutObject' || verb === 'Complete') uploads.add(join(gateway.root, decodeURIComponent(url.pathname)));
    return undefined;
  });
  const clearFaults = (): void => {
    proxy.clear();
    proxy.fail({ verb: 'Other', path: '?lifecycle', times: Infinity, action: lifecycleResponse(expiryDays) });
  };
  clearFaults();
  return {
    name,
    proxy,
    directory,
    clearFaults,
    redateUploads() {
      for (const file of uploads) redate(file);
      uploads.clear();
    },
    applyLifecycle() {
      if (expiryDays === undefined) return;
      for (const file of listFiles(directory)) if (hasExpired(statSync(file).mtimeMs, expiryDays, Date.now())) rmSync(file);
    },
    [Symbol.asyncDispose]: () => proxy.close(),
  };
}

function lifecycleResponse(expiryDays: number | undefined): FaultAction {
  if (expiryDays === undefined) return { status: 404, code: 'NoSuchLifecycleConfiguration' };
  const rule = `<ID>expiry</ID><Status>Enabled</Status><Filter/><Expiration><Days>${expiryDays}</Days></Expiration>`;
  return { status: 200, code: 'OK', body: `<LifecycleConfiguration><Rule>${rule}</Rule></LifecycleConfiguration>` };
}
