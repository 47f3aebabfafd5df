/** Builds the database at a given revision in a scratch file and closes it. This is a point-in-time restore without its other steps. */
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';

type Load = typeof import('../src/config/load/load.ts');
type Stores = typeof import('../src/store/stores.ts');
type Read = typeof import('../src/catalog/load.ts');
type Choose = typeof import('../src/restore/changes/recovery-point-choice.ts');
type Gap = typeof import('../src/restore/changes/gap.ts');
type Database = typeof import('../src/restore/changes/database.ts');
type Logger = typeof import('../src/telemetry/logger.ts');

/** Loads the compiled module, because the commands that this script is compared with are compiled too. */
async function loadCompiled<Module>(path: string): Promise<Module> {
  return (await import(pathToFileURL(join(import.meta.dirname, '../dist', path)).href)) as Module;
}

const [from, revision, stateDir] = process.argv.slice(2) as [string, string, string];
const { loadConfig } = await loadCompiled<Load>('config/load/load.js');
const { withStores } = await loadCompiled<Stores>('store/stores.js');
const { readCatalog } = await loadCompiled<Read>('catalog/load.js');
const { chooseRecoveryPoint } = await loadCompiled<Choose>('restore/changes/recovery-point-choice.js');
const { recordingOf } = await loadCompiled<Gap>('restore/changes/gap.js');
const { buildRecoveryPoint } = await loadCompiled<Database>('restore/changes/database.js');
const { silentLogger: logger } = await loadCompiled<Logger>('telemetry/logger.js');

const { config } = loadConfig({ flags: { from, stateDir }, env: {} });
const { signal } = new AbortController();
const now = (): Date => new Date();
await withStores(config, Object.keys(config.stores), logger, async (stores) => {
  const catalog = await readCatalog(stores, 'default', { signal });
  const readOptions = { stores, identities: undefined, signal };
  const { recoveryPoint } = await chooseRecoveryPoint(
    catalog,
    { revision: BigInt(revision) },
    { ...readOptions, now: now(), command: (args) => args, recording: recordingOf('default', { config, now, signal }) },
  );
  if (recoveryPoint === undefined) throw new Error(`the change log does not reach revision ${revision}`);
  const context = { config, logger, signal, now, progress: () => undefined };
  const database = await buildRecoveryPoint(recoveryPoint, { ...readOptions, changeStores: stores }, context);
  console.log(database.file.size);
  await database.close();
});
