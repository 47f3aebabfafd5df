import { describe, expect, test } from 'vitest';
import { applyWarningsOf, isFinishedOperation } from './apply-warnings.ts';
import type { JsonObject, StoredObject } from './types.ts';

const TIME = '2026-01-01T00:00:00Z';

function stored(apiVersion: string, kind: string, data: JsonObject): StoredObject {
  return { apiVersion, kind, namespace: 'shop', name: 'web', encoding: 'json', unknown: [], data };
}

const custom = (kind: string, status: JsonObject): StoredObject => stored('example.org/v1', kind, { status });
const sentences = (object: StoredObject): string[] => applyWarningsOf(object).map(({ sentence }) => sentence);

describe('a custom resource', () => {
  test.each([
    custom('PerconaXtraDBClusterRestore', { state: 'Succeeded', completed: TIME }),
    custom('PerconaServerMongoDBRestore', { state: 'ready', completed: TIME }),
    custom('Restore', { phase: 'PartiallyFailed', completionTimestamp: TIME }),
    custom('Backup', { phase: 'completed', stoppedAt: TIME }),
    custom('Workflow', { phase: 'Error', finishedAt: TIME }),
    custom('TaskRun', { completionTime: TIME, conditions: [{ type: 'Succeeded', status: 'False' }] }),
    custom('Training', { completionTime: TIME, conditions: [{ type: 'Complete', status: 'True' }] }),
  ])('of kind $kind with a completion time and a final state has finished, and warns that it may run again', (object) => {
    expect(isFinishedOperation(object)).toBe(true);
    expect(sentences(object)).toEqual([expect.stringContaining('may run it again')]);
  });

  test.each([
    ['only a phase', custom('ClusterServiceVersion', { phase: 'Succeeded', lastUpdateTime: TIME })],
    ['only a time', custom('Workflow', { phase: 'Running', finishedAt: TIME })],
    ["Go's zero time", custom('Workflow', { phase: 'Succeeded', finishedAt: '0001-01-01T00:00:00Z' })],
    ['a count named like a time', custom('Migration', { state: 'Succeeded', completed: 3 })],
    ['a finished operation below the top level', custom('Application', { operationState: { phase: 'Succeeded', finishedAt: TIME } })],
    ['the state ready', custom('Database', { state: 'Ready', completedAt: TIME })],
    ['an open condition', custom('TaskRun', { completionTime: TIME, conditions: [{ type: 'Succeeded', status: 'Unknown' }] })],
    ['an earlier run', custom('Sync', { phase: 'Running', completionTime: TIME, conditions: [{ type: 'Complete', status: 'True' }] })],
    ['no status', stored('example.org/v1', 'Database', {})],
  ])('with %s has not finished, and gets no warning', (_what, object) => {
    expect(isFinishedOperation(object)).toBe(false);
    expect(sentences(object)).toEqual([]);
  });

  test('that requests a restore gets a warning even without a completion time', () => {
    const failed = custom('PerconaXtraDBClusterRestore', { state: 'Failed' });
    expect(isFinishedOperation(failed)).toBe(false);
    expect(sentences(failed)).toEqual([expect.stringContaining('overwrite data')]);
  });

  test.each(['RestoreSession', 'RestoreBatch', 'MedusaRestoreJob', 'RestoreAction', 'RestoreRequest'])(
    'of the kind %s requests a restore too',
    (kind) => {
      expect(sentences(custom(kind, { phase: 'Succeeded' }))).toEqual([expect.stringContaining('overwrite data')]);
    },
  );

  test.each(['RestorePoint', 'RestorePointContent', 'BackupSession', 'FlinkSessionJob'])('of the kind %s requests no restore', (kind) => {
    expect(sentences(custom(kind, { phase: 'Succeeded' }))).toEqual([]);
  });
});

describe('a Secret', () => {
  const ownedBy = (kind: string, annotations: JsonObject = {}): StoredObject =>
    stored('v1', 'Secret', { metadata: { annotations, ownerReferences: [{ kind, name: 'web', controller: true }] } });

  test('of a SealedSecret gets the command that lets the controller adopt it', () => {
    expect(applyWarningsOf(ownedBy('SealedSecret')).map(({ command }) => command)).toEqual([
      'kubectl annotate secret web -n shop sealedsecrets.bitnami.com/managed=true',
    ]);
  });

  test.each([
    ownedBy('Certificate'),
    ownedBy('SealedSecret', { 'sealedsecrets.bitnami.com/managed': 'true' }),
    ownedBy('SealedSecret', { 'sealedsecrets.bitnami.com/patch': 'true' }),
  ])('that its controller still updates gets no warning', (secret) => expect(sentences(secret)).toEqual([]));
});

test.each([
  ['uninstalling', ['helm rollback blog 3 -n shop --no-hooks']],
  ['deployed', []],
])('the Secret of a Helm release that is %s gets the commands %j', (status, commands) => {
  const release = stored('v1', 'Secret', { metadata: { labels: { owner: 'helm', name: 'blog', version: '3', status } } });
  expect(applyWarningsOf(release).map(({ command }) => command)).toEqual(commands);
});

describe('a pod specification', () => {
  const env = [{ name: 'A' }, { name: 'A' }];
  const deployment = (spec: JsonObject): StoredObject => stored('apps/v1', 'Deployment', { spec: { template: { spec } } });

  test.each([
    ['environment variable', stored('v1', 'Pod', { spec: { initContainers: [{ env }] } })],
    [
      'environment variable',
      stored('batch/v1', 'CronJob', { spec: { jobTemplate: { spec: { template: { spec: { containers: [{ env }] } } } } } }),
    ],
    ['port', deployment({ containers: [{ ports: [{ containerPort: 80 }, { containerPort: 80, protocol: 'TCP' }] }] })],
    ['image pull secret', deployment({ imagePullSecrets: env })],
    ['host alias', deployment({ hostAliases: [{ ip: '192.0.2.1' }, { ip: '192.0.2.1' }] })],
  ])('with a duplicate %s warns of server-side apply', (item, object) => {
    expect(sentences(object)).toEqual([expect.stringContaining(`rejects a duplicate ${item};`)]);
  });

  test('may repeat a name in another container, and a port with another protocol', () => {
    const container = { env: [{ name: 'A' }], ports: [{ containerPort: 53 }, { containerPort: 53, protocol: 'UDP' }] };
    expect(sentences(deployment({ containers: [container, container] }))).toEqual([]);
  });
});
