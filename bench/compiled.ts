/** Loads compiled product modules for scripts that are compared with the executable. */
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';

/** @param path relative to dist */
export async function load<Module>(path: string): Promise<Module> {
  return (await import(pathToFileURL(join(import.meta.dirname, '../dist', path)).href)) as Module;
}

type MemberModule = typeof import('../src/etcd/client/member-client.ts');

export async function createClient(endpoint: string): Promise<InstanceType<MemberModule['MemberClient']>> {
  const { MemberClient } = await load<MemberModule>('etcd/client/member-client.js');
  const limits = { requestTimeoutMs: 10_000, dialTimeoutMs: 5_000, streamIdleTimeoutMs: 30_000 };
  return new MemberClient({ name: 'bench', endpoints: [endpoint], ...limits, discover: false }, endpoint);
}
