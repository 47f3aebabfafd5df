/** Replaces the parts of the product that cannot follow the shifted clock, or would make the result depend on the host's load. */
import { registerHooks, syncBuiltinESMExports } from 'node:module';
import os from 'node:os';

const STAND_INS = new Map([
  [import.meta.resolve('../../../src/daemon/jobs/executor.ts'), import.meta.resolve('./jobs.ts')],
  [import.meta.resolve('../../../src/drill/certificate.ts'), import.meta.resolve('./drill-certificate.ts')],
]);

/** Call this before `run --once` or a drill is loaded. */
export function installStandIns(): void {
  registerHooks({
    resolve(specifier, context, next) {
      const resolved = next(specifier, context);
      const url = STAND_INS.get(resolved.url);
      return url === undefined || url === context.parentURL ? resolved : { ...resolved, url };
    },
  });
  // At the lowest priority, the etcd of a drill would starve beside busy tests.
  os.setPriority = () => {};
  syncBuiltinESMExports();
}
