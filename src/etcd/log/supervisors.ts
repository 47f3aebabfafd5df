/** Recognizes what systemd, the kernel, k3s and RKE2 log about etcd. */
import type { LogEvent } from './events.ts';
import { type Fault, faultOfReason } from './faults.ts';

const UNIT_LINE = /^([\w@.\\:-]+)\.service: (.*)/;
const ETCD_UNIT = /etcd|^k3s$/;
const RELATED_UNIT = /warden|backup|snapshot|restore|defrag|compact|export|proxy|gateway|metric|cert|health|check/;
/** etcd exits on SIGTERM by sending the signal to itself again. A wrapper reports that as 143. */
const CLEAN_EXIT = /code=exited, status=(?:0|143)\b|code=killed, status=(?:2|15)\//;
const UNIT_FAULTS: readonly (readonly [RegExp, Omit<Fault, 'text'>])[] = [
  [/OOM killer|^systemd-oomd killed/, { code: 'out-of-memory', stage: 'kill' }],
  [/^Failed with result 'oom-kill'/, { code: 'out-of-memory', stage: 'result' }],
  [/^start operation timed out/i, { code: 'start-failed', cause: 'start-timeout', stage: 'kill' }],
  [/^Failed (?:at step \w+|to load environment files)/, { code: 'start-failed', cause: 'unit-invalid', stage: 'fatal' }],
  [/^Main process exited/i, { code: 'crashed', stage: 'exit' }],
  [/^Start request repeated too quickly/, { code: 'start-failed', stage: 'result' }],
  [/^Failed with result/, { code: 'crashed', stage: 'result' }],
];
/** dmesg puts its own timestamp first. */
const OOM_KILL = /^(?:\[[^\]]*\] *)?((?:[\w ]*out of memory[^:]*: )?Killed process \d+ \((?:etcd|k3s-server)\)(?:.*anon-rss:\w+)?)/i;

/** The two formats of logrus: for a file, and for a terminal. */
const LOGRUS = /^(?:time="[^"]*" level=(\w+) msg="((?:[^"\\]|\\.)*)|(INFO|WARN|ERRO|FATA)\[[^\]]*\] (.*))/;
const DATASTORE = /etcd|data ?store|managed database|bootstrap data/i;
const DATASTORE_READY = /^(?:etcd data store connection OK|Connection to etcd is ready|ETCD server is now running)/i;
const DATASTORE_TEST_FAILED = /^Failed to test (?:data store|etcd) connection: (.*)/;

/**
 * @param executable who wrote the line, or an empty string
 * @param isOwnUnit whether the log is known to be that of etcd's unit, whatever its name
 * @returns `other` for a line of theirs that tells nothing about etcd
 */
export function supervisorEventOf(text: string, executable: string, isOwnUnit: boolean): LogEvent | 'other' | undefined {
  const [, unit, message = ''] = UNIT_LINE.exec(text) ?? [];
  if (unit !== undefined) {
    const isEtcd = isOwnUnit || (ETCD_UNIT.test(unit) && !RELATED_UNIT.test(unit));
    const fault = isEtcd && !CLEAN_EXIT.test(message) ? UNIT_FAULTS.find(([pattern]) => pattern.test(message))?.[1] : undefined;
    return fault === undefined ? 'other' : { kind: 'fault', fault: { ...fault, text: message } };
  }
  const kill = OOM_KILL.exec(text)?.[1];
  if (kill !== undefined) return { kind: 'fault', fault: { code: 'out-of-memory', text: kill, stage: 'kill' } };
  const logrus = LOGRUS.exec(text);
  if (logrus === null) return /^(?:Start|Stopp)(?:ing|ed) |^Failed to start /.test(text) ? 'other' : undefined;
  const said = (logrus[2] ?? logrus[4] ?? '').replaceAll(/\\(["\\])/g, '$1').trim();
  return distributionEventOf(said, /^fata/i.test(logrus[1] ?? logrus[3] ?? ''), executable) ?? 'other';
}

/** etcd runs inside the k3s process, and exits with it. RKE2 runs etcd in a pod. */
function distributionEventOf(message: string, isFatal: boolean, executable: string): LogEvent | undefined {
  if (DATASTORE_READY.test(message)) return { kind: 'serving' };
  if (isFatal && (executable === 'k3s' || DATASTORE.test(message))) return { kind: 'fault', fault: faultOfReason(message, 'fatal') };
  if (!DATASTORE_TEST_FAILED.test(message)) return undefined;
  // The test is repeated every few seconds, and also fails while etcd starts.
  const { cause } = faultOfReason(message, 'error');
  return {
    kind: 'fault',
    fault: { code: 'start-failed', cause: cause === 'not-a-member' ? cause : 'not-ready', text: message, stage: 'error' },
  };
}
