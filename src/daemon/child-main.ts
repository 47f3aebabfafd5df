/** The entry point of a job's process. A running daemon starts this path even after an upgrade: do not rename it. */
import { extendConnectTimeout } from '../far-servers.ts';
import { enableSourceMaps } from '../stack.ts';
import { runJob } from './jobs.ts';
import { serveJob } from './serve-job.ts';

enableSourceMaps();
extendConnectTimeout();
serveJob(runJob);
