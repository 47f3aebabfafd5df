/** Plans a restore beside members that are gone, or may be. */
import { basename, dirname, extname, join } from 'node:path';
import type { ClusterConfig } from '../../config/types.ts';
import type { ListedVoter } from '../../etcd/cluster/address-probes.ts';
import { areLocal } from '../../etcd/cluster/peer-urls.ts';
import { majority } from '../../etcd/cluster/voters.ts';
import { hex } from '../../etcd/ids.ts';
import { findLocalConnection } from '../../platform/instances/connection.ts';
import { listInstances } from '../../platform/instances/list.ts';
import { setupFor } from '../../platform/platform.ts';
import { connectionFlags } from '../../suggest/config-flags.ts';
import { plural } from '../../util/words.ts';
import { compareNames } from '../../util/values.ts';
import { type MemberOptions, patternOf, PLACEHOLDER } from '../build/targets.ts';
import { memberPlans } from '../plan/members.ts';
import { joinCommand } from '../plan/old-members.ts';
import { command } from '../plan/step.ts';
import type { PlanInput, RejoiningMember } from '../plan/types.ts';
import type { PreparedRestore, RestoreOptions } from '../prepare/prepare.ts';
import type { RunningMembers } from '../running-members.ts';

// A plan for members that are gone stops what is left, and never reaches a quorum. So `recover` plans one member that is
// left, and `restore` warns. Pure.

export interface MemberPresence {
  readonly planned: readonly (ListedVoter & { readonly here: boolean })[];
  /** The members in the data. Other planned members are on new hosts, where no etcd is expected. */
  readonly old: readonly ListedVoter[];
  /** The cluster of the data and its other generations, in hexadecimal. */
  readonly clusterIds: readonly string[];
  readonly found: Pick<RunningMembers, 'peers' | 'endpoints'>;
  /** The member that a later backup of this cluster came from. */
  readonly later: { readonly backup: string; readonly member: string } | undefined;
}

export function absentMemberWarnings({ planned, old, clusterIds, found, later }: MemberPresence): string[] {
  const kept = planned.filter((member) => old.some((each) => isSame(each, member)));
  const current = [...found.endpoints, ...found.peers].find(
    ({ clusterId, voters = [] }) => clusterId !== undefined && clusterIds.includes(hex(clusterId)) && voters.length > 0,
  )?.voters;
  const replaced = current === undefined ? [] : kept.filter((member) => !current.some((each) => sharesUrl(each, member)));
  if (current !== undefined && replaced.length > 0) {
    const one = current.length > 1 ? ` To restore only one of them, use \`${flagFor(current.slice(0, 1))}\`.` : '';
    return [
      `this plan is for ${namesOf(replaced)}, which the cluster no longer has at ${plural(replaced.length, 'that address', 'those addresses')}. It runs on ${namesOf(current)}. To restore those members instead, use \`${flagFor(current)}\`.${one}`,
    ];
  }
  const silent = kept.filter((member) => !member.here && !responds(member, found));
  if (silent.length === 0) return [];
  const left = planned.filter((member) => !silent.includes(member));
  const isOne = silent.length === 1;
  const effect =
    left.length < majority(planned.length) ? 'the restored cluster never reaches a quorum' : 'the check of the restored cluster fails';
  const hint =
    later === undefined || old.some(({ name }) => name === later.member)
      ? ''
      : ` Members were replaced or added since: the later backup ${later.backup} is from ${later.member}.`;
  return [
    `${namesOf(silent)} ${isOne ? 'does' : 'do'} not respond, and this plan needs ${isOne ? 'its host' : 'their hosts'}. If ${isOne ? 'it is' : 'they are'} gone, ${effect}.${hint} In that case, plan with \`recover\` in place of \`restore\` on a host that is up: it restores that member, and adds the others.`,
  ];
}

function responds(member: ListedVoter, { peers, endpoints }: MemberPresence['found']): boolean {
  return peers.some(({ url }) => member.peerUrls.includes(url)) || endpoints.some((each) => sharesUrl(each, member));
}

export interface OldVoter extends ListedVoter {
  /** Its address is one of this host. */
  readonly here: boolean;
  /** This host has its unit, static pod, container or process. */
  readonly isInstalledHere: boolean;
}

interface LoneRestore {
  readonly restored: OldVoter;
  readonly others: readonly (OldVoter & { readonly isSilent: boolean })[];
}

/**
 * Chooses the member on which a recovery starts.
 * @param names.chosen from --member, which names a member of this host
 * @param names.source the member whose data is restored
 * @returns undefined if every host is known to be up, or none is
 */
export function chooseLoneMember(
  voters: readonly OldVoter[],
  found: MemberPresence['found'],
  names: Readonly<Record<'chosen' | 'source', string | undefined>>,
): LoneRestore | undefined {
  const isUp = (voter: OldVoter): boolean => voter.isInstalledHere || responds(voter, found);
  const local = voters.filter(({ here }) => here);
  const restored =
    voters.find(({ name }) => name === names.chosen) ??
    local.find(({ name }) => name === names.source) ??
    local.find(isUp) ??
    local[0] ??
    voters.find(isUp);
  const others = voters.filter((voter) => voter !== restored).map((voter) => ({ ...voter, isSilent: !isUp(voter) }));
  return restored !== undefined && others.some(({ isSilent }) => isSilent) ? { restored, others } : undefined;
}

function sharesUrl(a: Pick<ListedVoter, 'peerUrls'>, b: ListedVoter): boolean {
  return a.peerUrls.some((url) => b.peerUrls.includes(url));
}

function isSame(a: ListedVoter, b: ListedVoter): boolean {
  return a.name === b.name && sharesUrl(a, b);
}

function namesOf(members: readonly ListedVoter[]): string {
  return members.map(({ name }) => name).join(', ');
}

function flagFor(members: readonly ListedVoter[]): string {
  return command('--initial-cluster', members.flatMap(({ name, peerUrls }) => peerUrls.map((url) => `${name}=${url}`)).join(','));
}

// Plans a recovery beside hosts that may be dead: one member is restored, and the others join it later.

/** @param prepared for all members */
export function loneRestoreOf(prepared: PreparedRestore, { members }: RestoreOptions): LoneRestore | undefined {
  const { request, replacement, everyTarget, platform, running, survivor } = prepared;
  if (replacement.original.length > 0) return undefined;
  const listed = [...request.cluster.members, ...replacement.omitted.filter(({ isLearner }) => !isLearner)];
  const voters = listed.map(({ name, peerUrls }) => ({
    name,
    peerUrls,
    here: everyTarget.some(({ member, here }) => member === name && here),
    isInstalledHere: platform.local?.some(({ member }) => member === name) === true,
  }));
  const byName = voters.toSorted((a, b) => compareNames(a.name, b.name));
  return chooseLoneMember(byName, running.found, { chosen: members.members[0], source: survivor?.name });
}

export function memberOptionsOf({ restored: { name, peerUrls, here } }: LoneRestore): MemberOptions {
  return { initialCluster: peerUrls.map((url) => `${name}=${url}`).join(','), members: here ? [name] : [], advertised: undefined };
}

interface Recovery {
  readonly lone: LoneRestore;
  readonly options: RestoreOptions;
  readonly prepared: PreparedRestore;
  readonly settings: ClusterConfig | undefined;
}

/** The other hosts are assumed to be set up like this one, but to have no configuration. */
export async function findRejoining(input: PlanInput, recovery: Recovery, signal: AbortSignal): Promise<RejoiningMember[]> {
  const { lone, options, prepared, settings } = recovery;
  const { name: own, here } = lone.restored;
  const { clientUrls, dataDir, walDir } = memberPlans(input)[0]!;
  const endpoints = [clientUrls.find((url) => !areLocal([url])) ?? clientUrls[0] ?? ''];
  const tls = settings && (await findMemberTls(own, settings, input.configFile !== undefined, signal));
  const lacksCertificates = endpoints[0]!.startsWith('https:') && tls?.caFile === undefined && tls?.insecureSkipVerify !== true;
  if (!here || settings === undefined || tls === undefined || lacksCertificates)
    return lone.others.map((member) => ({ ...member, join: undefined }));

  const oldDataDir = input.targets[0]?.movedFrom ?? dataDir;
  return lone.others.map((member) => {
    const directoryOf = (path: string, given: string | undefined): string =>
      (given?.includes(PLACEHOLDER) === true ? given : patternOf(path, own)).replaceAll(PLACEHOLDER, () => member.name);
    const setup = setupFor(prepared.platform, member.isInstalledHere ? member.name : own);
    const assumed = { dataDir: directoryOf(oldDataDir, options.dataDir), walDir: walDir && directoryOf(walDir, options.walDir) };
    const directories = member.isInstalledHere && setup.dataDir !== undefined ? { dataDir: setup.dataDir, walDir: setup.walDir } : assumed;
    const [certFile, keyFile] = [tls.certFile, tls.keyFile].map((path) => (member.here ? path : path && fileOf(member.name, path, own)));
    const connection = connectionFlags({ ...settings, endpoints, tls: { ...tls, certFile, keyFile } });
    return { ...member, join: joinCommand({ ...member, ...setup, ...directories }, connection) };
  });
}

/** A configuration names files that only this host has, so those of its etcd replace them. */
async function findMemberTls(name: string, { tls }: ClusterConfig, hasFile: boolean, signal: AbortSignal): Promise<ClusterConfig['tls']> {
  if (!hasFile && tls.caFile !== undefined) return tls;
  const instance = (await listInstances(signal)).find(({ effective }) => effective.name === name);
  const { caFile, certFile, keyFile } = (instance && (await findLocalConnection(instance)).connection) ?? {};
  return caFile === undefined ? tls : { ...tls, caFile, certFile, keyFile };
}

/** Certificates are often named after their member, as in `m1.crt`, `etcd-m1.pem` or `m1-key.pem`. */
function fileOf(member: string, path: string, owner: string): string {
  const stem = `-${basename(path, extname(path))}-`;
  const renamed = owner === 'etcd' ? stem : stem.replace(`-${owner}-`, () => `-${member}-`);
  return join(dirname(path), renamed.slice(1, -1) + extname(path));
}
