/** Prints what prevents a member from being replaced on this host. obstacles.test.ts runs this in a separate mount namespace. */
import { findFreshStartObstacle } from '../../../src/data-dir/data-dir.ts';
import { findObstacles } from '../../../src/member/replace/probe.ts';
import { staticPodService } from '../../../src/platform/service/static-pods.ts';

const [dataDir = '', manifest = '', walDir] = process.argv.slice(2);
const location = { dataDir, walDir };
const found = await findObstacles(location, staticPodService(manifest), AbortSignal.timeout(30_000));
const unfit = await findFreshStartObstacle(location, 0, AbortSignal.timeout(30_000));
process.stdout.write(`${JSON.stringify([...found, ...(unfit === undefined ? [] : [unfit.message])])}\n`);
