/** Lists the checks, and the command that runs each. `.ci/run` runs the quick suite and then the slow one. */
import { NODE_RELEASES, type NodeRelease } from '../programs.ts';

/** `quick` is `npm test`, `slow` is `npm run test:slow`, and `all` is `npm run test:all`. */
export type Suite = 'quick' | 'slow' | 'all';

export interface Check {
  name: string;
  /** A script from an installed package. */
  script: string;
  /** The Node that runs the script, and the processes that it starts. The default is the Node of the runner. */
  node?: NodeRelease;
  args: string[];
  /** Additional environment variables. */
  env?: Record<string, string>;
  vitest?: boolean;
  /** Selects test files. The default is all. */
  files?: string[];
  /** The number of files that run concurrently. The default is in vitest.config.ts. */
  workers?: number;
  /**
   * Retries files with a failed test once, in isolation. Many tests run leader elections in real clusters on two shared
   * cores, so one in a few thousand hits a stalled host. A real failure fails again. Tests that pass on retry are
   * listed at the end for investigation.
   */
  retry?: boolean;
  /** Also retries a file that failed outside its tests, such as while its cluster started. */
  retrySetup?: boolean;
  /** The mode that `tools/setup.cjs` prepares in the background. Each integration test file waits for the binaries that it declares. */
  needs?: string;
}

/**
 * These integration tests prove the everyday job. They may run only the binaries of the setup mode `core`, so that the
 * first `npm test` builds no etcd.
 */
export const CORE_FILES = ['everyday', 'http/daemon', 'http/healthcheck', 'store/local-conformance', 'store/s3-conformance'].map(
  (name) => `test/integration/${name}.test.ts`,
);

/** Only `npm run test:all` runs these slow files. Each comment names the tests that cover the main case in CI. */
export const EXTENDED_FILES = [
  'backup/advisory', // the unit tests of unchecked findings
  'backup/disk', // store/local-disk, and the unit tests of the headroom
  'backup/headroom', // its unit tests
  'backup/intake', // cli/backup, backup/proof
  'backup/lagging-survivor', // backup/history
  'backup/limits', // doctor/backups, backup/safeguards
  'backup/locks', // etcd/coordination
  'backup/other-names', // backup/safeguards
  'backup/power-loss', // backup/crash
  'backup/same-ids', // backup/clones
  'backup/slow-stores', // backup/several-stores
  'backup/strays', // etcd/probe, etcd/coordination
  'cli/init-again', // systemd-init on nodes
  'cli/names', // the unit tests of quoting
  'cli/restore-plan', // restore/plan
  'cli/slips', // cli/file-names, cli/restore
  'cli/unattended', // cli/backup, systemd-once on nodes
  'daemon/causes', // daemon/daemon, doctor/certificates
  'daemon/handover', // etcd/coordination
  'daemon/once', // systemd-once and tutorial-cronjob on nodes
  'daemon/one-endpoint', // etcd/known-members
  'daemon/reconfigure', // daemon/daemon, http/reload
  'daemon/recording', // changes/record, changes/restore
  'daemon/repair', // daemon/damage-soak
  'daemon/store-missing', // daemon/damage-soak
  'daemon/upgrade', // compatibility/stored-data
  'daemon/watch', // its unit tests
  'daemon/year-soak', // telemetry/alerts, and the unit tests of retention
  'doctor/advice', // doctor/members, doctor/quota
  'doctor/disputes', // doctor/succession
  'doctor/leadership', // its unit tests
  'doctor/member-disk', // its unit tests
  'doctor/replication', // doctor/wrong-data
  'doctor/settings', // doctor/members, doctor/upgrade
  'etcd/reach', // etcd/balancer
  'etcd/separate-clusters', // etcd/probe, restore/check
  'etcd/stream-faults', // archive/snapshots, etcd/dead-host
  'etcd/third-party-client', // maintenance/round, member/replace
  'image', // the tests on Kubernetes nodes
  'inspect/accidents', // cli/inspect
  'inspect/faults', // backup/verify, cli/inspect
  'inspect/live-comparison', // restore/preview, cli/inspect
  'kubernetes/apiserver', // systemd-api-server and control-plane on nodes
  'kubernetes/chart', // control-plane and tutorial-cronjob on nodes
  'kubernetes/chart-values', // kubernetes/chart-guards, kubernetes/chart-merge
  'kubernetes/deleted-namespace', // control-plane on nodes
  'kubernetes/keys', // systemd-api-server on nodes
  'kubernetes/send-program', // recover-statefulset-short on nodes
  'maintenance/dead-host', // maintenance/nospace-recovery
  'maintenance/faults-defrag', // maintenance/round, maintenance/troubled-member
  'maintenance/faults-nospace', // maintenance/nospace-recovery, daemon/maintenance
  'maintenance/faults-pauses-and-crashes', // maintenance/round, maintenance/troubled-member
  'maintenance/faults-preconditions', // maintenance/disk-room, and the planner's unit tests
  'maintenance/observation', // maintenance/round
  'maintenance/quota', // daemon/maintenance, maintenance/nospace-recovery
  'maintenance/quota-kubernetes', // maintenance/compactor, daemon/maintenance
  'maintenance/without-backups', // daemon/maintenance, systemd-once on nodes
  'member/direct-check', // systemd-client-settings on nodes
  'member/list', // member/replace, doctor/members
  'member/replace-interrupted', // member/replace
  'member/replace-releases', // member/replace
  'node-releases', // everyday, with the pinned Node
  'notify/endings', // notify/notify, and its unit tests
  'package', // readme on nodes, for the npm package
  'restore/accepted', // restore/check, doctor/succession
  'restore/addresses', // restore/clusters
  'restore/drill', // daemon/drill
  'restore/emptied-acceptance', // restore/emptied
  'restore/losses', // restore/last-writes
  'restore/lost-restore', // restore/emptied
  'restore/member-traces', // restore/damaged-database
  'restore/other-tool', // backup/history, restore/check
  'restore/plan-reading', // restore/plan
  'restore/pods-quota', // restore/quota
  'restore/survivor-variants', // restore/survivor
  'restore/upgrade', // restore/versions
  'runs/report', // its unit tests
  'store/azure-crash', // store/s3-crash, store/azure-conformance
  'store/azure-faults', // store/azure-conformance, store/faults
  'store/google-conformance', // store/s3-conformance, store/google
  'store/s3-faults', // store/s3-conformance, store/s3-crash, store/faults
  'store/services', // store/s3-conformance
  'telemetry/dashboard-panels', // telemetry/dashboard
  'telemetry/etcd-alerts', // telemetry/alerts
  'telemetry/incidents', // telemetry/alert-scenarios, telemetry/routing
].map((name) => `test/integration/${name}.test.ts`);

/** The short form of `npm run test:nodes`. Those with Kubernetes share one cluster, and none of them resets it. */
export const SHORT_NODES_FILES = [
  'network',
  'control-plane',
  'tutorial-cronjob',
  'recover-statefulset-short',
  'recover-kubeasz',
  'recover-bare',
  'readme',
  'systemd-once',
  'systemd-init',
  'systemd-parity',
  'systemd-api-server',
  'systemd-survivor',
  'restore-journeys',
].map((name) => `test/nodes/${name}.test.ts`);

/** `npm run test:all` repeats these on Debian 13, which has systemd 257. */
const DEBIAN_13_FILES = ['readme', 'systemd-init', 'systemd-mounts', 'systemd-probe', 'systemd-sandbox'].map(
  (name) => `test/nodes/${name}.test.ts`,
);

/** The summary of a suite names what it has left out. */
export const LEFT_OUT: Record<Suite, string[]> = {
  quick: [
    'npm run test:slow   simulations, each command, faults, other etcd versions, Azure, packages, the chart, alerts, and real nodes (as root)',
    'npm run test:all    everything, with every etcd version, more S3 servers, and all tests on real nodes',
  ],
  slow: [
    'npm test            static checks, unit tests, and the everyday job',
    'npm run test:all    everything, with every etcd version, more S3 servers, and all tests on real nodes',
  ],
  all: [],
};

/** Many tests wait for elections and schedules, so fewer workers would often leave the two cores idle. */
const INTEGRATION_WORKERS = 5;

const UNIT: Check = { name: 'unit', ...vitest('unit', '--project', 'unit-alone') };
const CORE: Check = { name: 'core', ...vitest('integration'), files: CORE_FILES, workers: INTEGRATION_WORKERS, retry: true, needs: 'core' };

const QUICK_CHECKS: Check[] = [
  { name: 'lint', script: 'oxlint/bin/oxlint', args: ['--type-aware'] },
  { name: 'format', script: 'oxfmt/bin/oxfmt', args: ['--check'] },
  { name: 'unused', script: 'knip/bin/knip.js', args: [] },
  { name: 'types', script: 'typescript/bin/tsc', args: ['--noEmit', '-p', '.'] },
  UNIT,
  CORE,
];

const UNIT_LONG: Check = { name: 'unit-long', ...vitest('unit-long') };

/** It does not need the mode `nodes`, which would build Kubernetes. Each file sets up the binaries that it declares. */
const NODES_DEBIAN_13: Check = {
  name: 'nodes-debian-13',
  ...vitest('nodes'),
  files: DEBIAN_13_FILES,
  env: { ETCD_WARDEN_TEST_DEBIAN: '13' },
  retry: true,
  retrySetup: true,
};

export function checksOf(suite: Suite, { hasSupportChanged }: { hasSupportChanged: boolean }): Check[] {
  switch (suite) {
    case 'quick':
      return QUICK_CHECKS;
    case 'slow':
      return [
        UNIT_LONG,
        integrationWithout([...CORE_FILES, ...EXTENDED_FILES, ...(hasSupportChanged ? [] : ['test/integration/support/**'])]),
        { ...nodes(), files: SHORT_NODES_FILES },
      ];
    case 'all':
      return [
        ...QUICK_CHECKS,
        UNIT_LONG,
        integrationWithout(CORE_FILES),
        { name: 'stores', ...vitest('stores'), needs: 'stores' },
        nodes(),
        NODES_DEBIAN_13,
        ...NODE_RELEASES.flatMap(checksOn),
      ];
  }
}

/** Repeats the unit tests, the everyday job and the README on another Node, as `unit-node-oldest` and so on. */
function checksOn(node: NodeRelease): Check[] {
  const readme: Check = { ...nodes(), name: 'readme', files: ['test/nodes/readme.test.ts'], needs: 'debian-root' };
  return [UNIT, CORE, readme].map((check) => ({ ...check, name: `${check.name}-${node}`, node }));
}

function integrationWithout(patterns: readonly string[]): Check {
  const flags = patterns.map((pattern) => `--exclude=${pattern}`);
  return { name: 'integration', ...vitest('integration', ...flags), workers: INTEGRATION_WORKERS, retry: true, needs: 'test' };
}

function nodes(): Check {
  return { name: 'nodes', ...vitest('nodes'), retry: true, retrySetup: true, needs: 'nodes' };
}

function vitest(project: string, ...flags: string[]): Pick<Check, 'script' | 'args' | 'vitest'> {
  return { script: 'vitest/vitest.mjs', args: ['run', '--project', project, ...flags], vitest: true };
}
