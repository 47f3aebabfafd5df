/** Builds the CLI that the tests start, once per test run. */
import { ensureBundleFiles } from '../../../tools/package/bundle-files.ts';

/** Vitest's workers inherit the environment. */
export async function setup(): Promise<void> {
  process.env['ETCD_WARDEN_TESTED'] = await ensureBundleFiles();
}
