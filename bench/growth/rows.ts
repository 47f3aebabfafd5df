/** What the growth benchmark runs. A word in capitals stands for a value of the input; see `inputs.ts`. */

/** The usual size of each input. The benchmark also runs ten times that. */
export const USUAL_SIZES = {
  keys: 4_000,
  writes: 10_000,
  backups: 100,
  segments: 100,
  'segments of two recorders': 50,
  'backups between segments': 200,
  generations: 30,
  'snapshot files': 20,
  'host files': 100,
  'log lines': 10_000,
  'config keys': 5_000,
  clusters: 10,
} as const;

export type Dimension = keyof typeof USUAL_SIZES;
export type StoreKind = 'directory' | 'S3';

export interface Row {
  readonly dimension: Dimension;
  readonly store: StoreKind;
  /** The arguments of a command, or the method and path of a request to the daemon. */
  readonly call: string;
  readonly exitCodes?: readonly number[];
  /** Options for each cluster, in addition to those of the input. */
  readonly options?: Readonly<Record<string, unknown>>;
  /** The configuration gets a second store, the empty directory `second`. */
  readonly hasSecondStore?: boolean;
  /** The configuration names no cluster, and watches all. */
  readonly watches?: boolean;
}

type Call = string | Omit<Row, 'dimension' | 'store'>;

/** `status` and `doctor` exit with 1 if they have findings, such as that the cluster has one member. */
const assessing = (call: string): Omit<Row, 'dimension' | 'store'> => ({ call, exitCodes: [0, 1] });
const copying = (call: string): Call => ({ call, hasSecondStore: true });
const PLAN_PRUNE = { call: 'prune --dry-run', options: { retention: { keepWithin: '1h', keepHourly: 24, keepDaily: 7, keepWeekly: 5 } } };

function inDirectory(dimension: Dimension, calls: readonly Call[]): Row[] {
  return calls.map((call) => ({ dimension, store: 'directory', ...(typeof call === 'string' ? { call } : call) }));
}

function inBothStores(dimension: Dimension, calls: readonly Call[]): Row[] {
  return inDirectory(dimension, calls).flatMap((row): Row[] => [row, { ...row, store: 'S3' }]);
}

export const ROWS: readonly Row[] = [
  ...inBothStores('keys', [
    'backup',
    'verify latest',
    'restore latest --data-dir OUT',
    'restore FIRST --preview',
    'export latest OUT',
    'keys latest',
    'get latest configmaps -A --yaml',
    'get FIRST /app/ --put-prefix --dry-run',
    'diff FIRST latest --values',
    'diff FIRST live',
  ]),
  ...inDirectory('keys', [
    'drill',
    'restore latest --data-dir OUT --only /app/',
    'export DATA_DIR OUT',
    'keys latest --summary',
    'keys SNAPSHOT',
    'get FIRST -n shop --yaml',
    { call: 'get latest /app/missing', exitCodes: [10] },
    { call: 'undelete /app/ --prefix --revision 1 --dry-run', exitCodes: [0, 10] },
    'diff FIRST latest --summary',
    'diff FIRST latest -n shop',
    'import SNAPSHOT',
    'maintain --dry-run',
    assessing('status'),
    assessing('doctor'),
  ]),

  ...inBothStores('writes', ['history latest KEY --all', 'changes --since 30d --values', 'get latest KEY --revision LAST']),
  ...inDirectory('writes', ['history SNAPSHOT KEY --values', 'changes --since 30d --summary']),

  ...inBothStores('backups', [
    'backup',
    'list',
    'report --since 10y',
    'show latest',
    'verify --all',
    'history latest KEY --all',
    { call: 'prune --yes', options: { retention: { keepLast: 5, maxRemovals: 100_000 } } },
    copying('copy --missing --to second'),
    { call: 'sign --yes', options: { signing: { keyFile: 'SIGNING_KEY' } } },
    assessing('status'),
  ]),
  ...inDirectory('backups', [
    'restore latest --data-dir OUT',
    'restore latest --plan --data-dir OUT',
    { call: 'get latest /app/missing', exitCodes: [10] },
    PLAN_PRUNE,
    'hold FIRST --reason audit',
    'release HELD',
    'delete FIRST',
    'accept-cluster --dry-run',
    'run --once',
    assessing('doctor'),
    'run',
    'GET /',
    'GET /metrics',
    'GET /api/v1/status',
  ]),

  ...inBothStores('segments', [
    'list',
    'verify --all',
    'restore --revision LAST --data-dir OUT',
    'changes --since 30d',
    'history latest KEY --all',
    copying('copy --missing --to second'),
  ]),
  ...inDirectory('segments', ['export latest OUT --at MIDDLE', 'prune --dry-run', 'backup', 'drill', assessing('status')]),

  ...inDirectory('segments of two recorders', ['restore --revision LAST --data-dir OUT']),
  ...inDirectory('backups between segments', ['list', PLAN_PRUNE, assessing('status')]),
  ...inDirectory('generations', ['list', PLAN_PRUNE, assessing('status')]),

  ...inBothStores('snapshot files', ['import DATED_NAMES']),
  ...inDirectory('snapshot files', ['import DATED_DIRECTORIES']),
  ...inBothStores('host files', ['backup', 'export latest --files OUT']),
  ...inDirectory('host files', ['verify latest', 'show latest']),
  ...inDirectory('log lines', [{ call: 'doctor --log LOG', exitCodes: [15] }]),
  ...inDirectory('config keys', [{ call: 'config check --config UNKNOWN_KEYS', exitCodes: [2] }]),

  ...inBothStores('clusters', ['list', { ...assessing('status --watched'), watches: true }]),
  ...inDirectory('clusters', [
    'config check',
    'config print',
    assessing('status'),
    'list --json',
    { call: 'dismiss team-1 --reason moved', watches: true },
  ]),
  { dimension: 'clusters', store: 'S3', call: 'run' },
  ...inDirectory('clusters', [
    'run',
    'GET /',
    'GET /livez',
    'GET /healthz',
    'GET /readyz',
    'GET /health',
    'GET /metrics',
    'GET /api/v1/status',
    'POST /api/v1/clusters/NAME/backup',
    'GET /api/v1/jobs/ID',
  ]),
];

/** The commands and endpoints that have no row, each with its reason. */
export const WITHOUT_ROW: Readonly<Record<string, string>> = {
  init: 'It changes the host. The only data that it handles is that of its first `backup`.',
  recover: 'It needs whole hosts, so `npm run bench -- recover` measures it. It reads data with the code of `restore` and `export`.',
  member: 'It reads only the member list. etcd transfers the data.',
  defrag: 'etcd does the work; see `npm run bench -- defrag`.',
  compact: 'etcd does the work; see `npm run bench -- compaction`.',
  disarm: 'It reads only the status and the alarms of the members.',
  'accept-store': 'It is for a store that is empty.',
  notify: 'It sends one fixed notification to each receiver.',
  completion: 'It prints a fixed script.',
  healthcheck: 'It sends one request for liveness to the daemon.',
  'GET /volume': 'It reads the free space and one directory of a volume.',
};

export function isRequest({ call }: Row): boolean {
  return /^(GET|POST) /.test(call);
}

/** `--only` matches this name. */
export function nameOf({ dimension, store, call }: Row): string {
  return `${dimension}, ${store}: ${call}`;
}
