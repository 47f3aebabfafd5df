/** What `recover` does in a cluster that has a quorum: replaces this host's member, or checks that the cluster was not rolled back. */
import { findWritesLeftBehind } from '../doctor/backups/left-behind.ts';
import { openReplace, type ReplacePreview, type ReplaceRequest, type ReplaceTask } from '../member/replace/replace.ts';
import { command } from '../util/quote.ts';
import { type RecoverContext, withCluster } from './context.ts';
import type { GatheredFacts } from './decide/types.ts';
import { managerOf } from './host/service.ts';
import type { Journal } from './journal.ts';
import type { Situation } from './situation.ts';

const POLL_MS = 250;

interface LocalReplacement extends Partial<Pick<ReplaceRequest, 'healthy' | 'degraded'>> {
  /** Those of the cluster that the member joins. */
  readonly endpoints: readonly string[];
  /** False if the cluster has no old member to remove first. */
  readonly isListed: boolean;
}

export interface Replacement {
  readonly request: ReplaceRequest;
  readonly task: ReplaceTask;
}

export function healthOf({ memberId, symptoms, underWay }: ReplacePreview, isListed: boolean): GatheredFacts['health'] {
  if (!isListed || memberId === undefined || underWay) return 'replacing';
  if (symptoms.length === 0) return 'healthy';
  // A member that is only cut off needs a diagnosis of its host, like one that is down.
  if (symptoms.every(({ code }) => code === 'not-answering')) return 'down';
  return symptoms.some(({ code }) => code === 'down') ? 'down' : 'broken';
}

export async function openLocalReplace(
  journal: Journal,
  { endpoints, isListed, healthy = false, degraded = false }: LocalReplacement,
  context: RecoverContext,
): Promise<Replacement> {
  const { name, peerUrls, dataDir, walDir, platform } = journal.member;
  const { cluster, waitMs } = context;
  const request: ReplaceRequest = {
    cluster: cluster.name,
    member: name,
    peerUrls: isListed ? undefined : peerUrls,
    dataPaths: { dataDir, walDir },
    managedBy: { manager: managerOf(journal, context) },
    healthy,
    degraded,
    dataMoved: false,
    waitMs,
    platform,
    loss: journal.loss,
  };
  const reaching = withCluster(context, { ...cluster, endpoints, discover: true });
  return { request, task: await openReplace(request, reaching, { timing: { pollMs: POLL_MS } }) };
}

// A cluster that was rolled back looks healthy, so `recover` runs the comparison of `doctor` before it says so.

export async function describeWritesLeftBehind({ quorum }: Pick<Situation, 'quorum'>, context: RecoverContext): Promise<string[]> {
  const { stores, catalog } = context.inputs;
  if (quorum === undefined || catalog === undefined) return [];
  const subject = { cluster: context.cluster, view: quorum.view, access: quorum.access, context };
  const findings = await findWritesLeftBehind(subject, { stores, catalog }, 'full');
  return findings.map(({ measured, newerData }) =>
    newerData === undefined ? measured : `${measured}. To go back there, add ${command(...newerData.args)}`,
  );
}
