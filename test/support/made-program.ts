/** Builds the CLI that the tests start, once per test run. */
import { programAsFiles } from '../../tools/package/files.ts';

/** Vitest's workers inherit the environment. */
export async function setup(): Promise<void> {
  process.env['ETCD_WARDEN_TESTED'] = await programAsFiles();
}
