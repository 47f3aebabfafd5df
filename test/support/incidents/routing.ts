/** Sends alerts through a real Alertmanager with the shipped example, and reads what it does with them. */
import { join } from 'node:path';
import { startAlertmanager } from '../network/alertmanager.ts';
import { until } from '../processes.ts';
import { removeDirectory, temporaryDirectory } from '../watchdog.ts';

export const EXAMPLE = join(import.meta.dirname, '../../../deploy/alertmanager/alertmanager.example.yaml');

export type Labels = Readonly<Record<string, string>>;

export interface Routing {
  /** The labels of each group that has reached the pager. A pager opens one incident for each group. */
  readonly pages: readonly Labels[];
  /** The names of the alerts that are muted at the end. */
  readonly muted: readonly string[];
  /** The names of those that are muted although they belong to a second cluster. */
  readonly mutedElsewhere: readonly string[];
}

interface Group {
  readonly labels: Labels;
  readonly receiver: { readonly name: string };
  readonly alerts: readonly { readonly labels: Labels; readonly status: { readonly inhibitedBy: readonly string[] } }[];
}

/** The external labels of the Prometheus that evaluates the rules. */
const HOME = { prometheus: 'home' };
const ABROAD = { prometheus: 'abroad' };
const PROBE_SERVER = 'probe';

/** @param batches the alerts of one incident, in the order in which they start to fire */
export async function routeIncident(batches: readonly (readonly Labels[])[]): Promise<Routing> {
  await using stack = new AsyncDisposableStack();
  const directory = stack.adopt(temporaryDirectory('routing'), removeDirectory);
  const { url } = stack.adopt(await startAlertmanager(directory, EXAMPLE), (server) => server.stop());

  const pages = new Map<string, Labels>();
  let groups: Group[] = [];
  for (const batch of batches) {
    groups = await sendAlerts(
      url,
      batch.map((labels) => ({ ...HOME, ...labels })),
    );
    for (const { labels } of groups.filter(isPage)) pages.set(JSON.stringify(labels), labels);
  }

  const muted = mutedIn(groups);
  const ofSecondClusters = muted.flatMap((labels) => [inOtherCluster(labels), { ...labels, ...ABROAD }]);
  const sent = await sendAlerts(
    url,
    ofSecondClusters.map((labels) => ({ ...labels, copy: 'yes' })),
  );
  const mutedElsewhere = mutedIn(sent).filter((labels) => 'copy' in labels);
  return { pages: [...pages.values()], muted: namesOf(muted), mutedElsewhere: namesOf(mutedElsewhere) };
}

/**
 * Alertmanager groups and inhibits in the background, but in order. So it has handled the alerts once it has muted a
 * probe that follows them.
 * @returns all groups, except those of probes
 */
async function sendAlerts(url: string, alerts: readonly Labels[]): Promise<Group[]> {
  const probe = { prometheus: PROBE_SERVER, job: crypto.randomUUID() };
  const all = [...alerts, { ...probe, alertname: 'EtcdNoLeader' }, { ...probe, alertname: 'EtcdMemberDown' }];
  const body = JSON.stringify(all.map((labels) => ({ labels })));
  const response = await fetch(`${url}/api/v2/alerts`, { method: 'POST', headers: { 'Content-Type': 'application/json' }, body });
  if (!response.ok) throw new Error(`Alertmanager refused the alerts: ${await response.text()}`);

  const fetchGroups = async (): Promise<Group[]> => (await (await fetch(`${url}/api/v2/alerts/groups`)).json()) as Group[];
  await until(
    async () => mutedIn(await fetchGroups()).some(({ job }) => job === probe.job),
    () => 'EtcdNoLeader does not mute EtcdMemberDown',
  );
  return (await fetchGroups()).filter((group) => group.alerts.some(({ labels }) => labels['prometheus'] !== PROBE_SERVER));
}

function isPage({ receiver, alerts }: Group): boolean {
  return receiver.name === 'pager' && alerts.some(({ status }) => status.inhibitedBy.length === 0);
}

function mutedIn(groups: readonly Group[]): Labels[] {
  return groups.flatMap(({ alerts }) => alerts.filter(({ status }) => status.inhibitedBy.length > 0).map(({ labels }) => labels));
}

/** An alert on etcd's own metrics has a job. Its `cluster` can only be an external label. */
function inOtherCluster(labels: Labels): Labels {
  return 'job' in labels ? { ...labels, job: 'other-etcd' } : { ...labels, cluster: 'other' };
}

function namesOf(alerts: readonly Labels[]): string[] {
  return [...new Set(alerts.map(({ alertname }) => alertname!))].toSorted();
}
