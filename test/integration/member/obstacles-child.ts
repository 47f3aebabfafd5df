/** Prints what prevents a member from being replaced on this host. obstacles.test.ts runs this in a separate mount namespace. */
import { whyNotAnew } from '../../../src/local-data/data-dir.ts';
import { obstaclesTo } from '../../../src/member/replace/local/obstacles.ts';
import { staticPodManager } from '../../../src/member/replace/local/static-pod.ts';

const [dataDir = '', manifest = '', walDir] = process.argv.slice(2);
const place = { dataDir, walDir };
const found = await obstaclesTo(place, staticPodManager(manifest), AbortSignal.timeout(30_000));
const unfit = await whyNotAnew(place, 0, AbortSignal.timeout(30_000));
process.stdout.write(`${JSON.stringify([...found, ...(unfit === undefined ? [] : [unfit.message])])}\n`);
