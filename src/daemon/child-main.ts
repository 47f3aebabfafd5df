/** The entry point of a job's process. A running daemon starts this path even after an upgrade: do not rename it. */
import { awaitFarServers } from '../far-servers.ts';
import { nameSources } from '../stack.ts';
import { runJob } from './jobs.ts';
import { serveJob } from './serve-job.ts';

nameSources();
awaitFarServers();
serveJob(runJob);
