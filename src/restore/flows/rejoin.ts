/** Plans a recovery beside hosts that may be dead: one member is restored, and the others join it later. */
import { basename, dirname, extname, join } from 'node:path';
import type { ClusterConfig } from '../../config/types.ts';
import { areLocal } from '../../etcd/cluster/peer-urls.ts';
import { findLocalConnection } from '../../platform/instances/connection.ts';
import { listInstances } from '../../platform/instances/list.ts';
import { setupFor } from '../../platform/platform.ts';
import { connectionFlags } from '../../suggest/config-flags.ts';
import { compareNames } from '../../util/values.ts';
import { type MemberOptions, patternOf, PLACEHOLDER } from '../build/targets.ts';
import { memberPlans } from '../plan/members.ts';
import { joinCommand } from '../plan/old-members.ts';
import type { PlanInput, RejoiningMember } from '../plan/types.ts';
import type { PreparedRestore, RestoreOptions } from '../prepare/prepare.ts';
import { chooseLoneMember, type LoneRestore } from './absent-members.ts';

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
  const tls = settings && (await findMemberTls(own, settings, input.configured === true, signal));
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
