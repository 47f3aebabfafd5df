/** Reports hung disks and the processes that are blocked on them. Pure. */
import { clusterText } from '../util/names.ts';
import { formatDurationShort } from '../util/units.ts';
import type { StuckProcess } from '../disk/stuck-processes.ts';
import type { Finding } from './types.ts';

/** @param processes the result of `readStuckProcesses`; a `probe` is blocked for as long as its disk hangs */
export function evaluateStuckProcesses(processes: readonly StuckProcess[], nowMs: number): Finding[] {
  const [probes, jobs] = [processes.filter(({ verb }) => verb === 'probe'), processes.filter(({ verb }) => verb !== 'probe')];
  const hung = new Map(probes.flatMap(({ stores, sinceMs }) => stores.map((path) => [path, sinceMs] as const)));
  const waiting = (path: string): readonly string[] => jobs.filter(({ stores }) => stores.includes(path)).map(jobText);
  // This usually means that the probe has only just started.
  const unclear = jobs.filter(({ stores }) => !stores.some((path) => hung.has(path)));
  return [
    ...Array.from(hung, ([path, sinceMs]): Finding => {
      const hangText = `the disk of ${path} has not responded for ${formatDurationShort(nowMs - sinceMs)}`;
      return { code: 'store-hangs', subject: path, measured: [hangText, ...waiting(path)].join('; ') };
    }),
    ...unclear.map((job): Finding => {
      const paths = job.stores.join(' or ');
      return { code: 'store-hangs', subject: paths, measured: `${jobText(job)}, and may be blocked on ${paths}` };
    }),
  ];
}

function jobText({ pid, verb, cluster }: StuckProcess): string {
  return `process ${pid} (${verb}${cluster === '' ? '' : ` of ${clusterText(cluster)}`}) cannot be killed`;
}
