/** The entry point of a job's process. A running daemon starts this path even after an upgrade: do not rename it. */
import { useBackgroundReadBudget } from '../store/read/budget.ts';
import { extendConnectTimeout } from '../util/net/connect-timeout.ts';
import { enableSourceMaps } from '../util/runtime/source-maps.ts';
import { runJob } from './jobs/registry.ts';
import { serveJob } from './jobs/serve-job.ts';

enableSourceMaps();
extendConnectTimeout();
useBackgroundReadBudget();
serveJob(runJob);
