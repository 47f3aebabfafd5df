/** Builds the steps of a restore on the systemd, kubeadm and plain platforms. */
import { dirname } from 'node:path/posix';
import { CONTROL_PLANE, killPods, manifestPathOf, PODS_GONE, startApiServers } from '../../platform/static-pods.ts';
import { describeCopies, moveCopiesStep } from '../../platform/instances/pods.ts';
import { PLATFORM_TABLE } from '../../platform/platform-table.ts';
import { WHERE_PHRASES } from '../../step.ts';
import { plural } from '../../util/words.ts';
import { STAGING_PARENT, STAGING_PREFIX } from '../build/paths.ts';
import { majority } from '../../etcd/cluster/voters.ts';
import { copiedKeysNotes, proveReading, restoreArgv, stagesCopies } from './commands.ts';
import { configureSteps, isInContainer, keptListenerNotes } from './configure.ts';
import { includesHttps, LOST_TLS_NOTE, losesTls } from './members.ts';
import { clientFactsOf, clientSteps, type KubernetesClients, sparingOtherKubernetes, stopClientsNotes } from './clients.ts';
import { command, EACH_MEMBER_HOST, step, THIS_HOST, whereOf } from './step.ts';
import { removalOf } from './staging.ts';
import type { MemberPlan, MemberSettings, PlanInput, PlanStep } from './types.ts';
import { containerStartOf, isContainerUnknown, shellEndpointsOf, unreachableContainerNotes } from './docker.ts';

const ADD_CERTIFICATES_NOTE = 'add --cacert, and --cert and --key if etcd requires a client certificate';
const API_SERVERS = 'every host with an API server';

export function memberSteps(input: PlanInput, members: readonly MemberPlan[]): PlanStep[] {
  return [
    ...fetchSteps(input, members),
    ...proveReading(input, members),
    ...moveCopies(input),
    stopClients(input),
    stopMembers(input),
    ...restoreSteps(input, members),
    ...configureSteps(input, members),
    ...startMembers(input, members),
    check(input, members),
    startClients(input),
    ...clientSteps(clientFactsOf(input, members, input.source.kubernetes === false ? undefined : kubernetesClientsOf(input))),
    cleanUp(input, members),
  ];
}

function fetchSteps({ source }: PlanInput, members: readonly MemberPlan[]): PlanStep[] {
  const original = source.stores[0]?.address ?? source.name;
  const otherCopies = source.stores.every(({ local }) => local) ? source.stores.slice(1).map(({ address }) => address) : [];
  return members
    .filter(({ fetch }) => fetch.length > 0)
    .map((member) =>
      step({
        name: 'fetch',
        title: 'copy the backup to the hosts that cannot read it',
        why: `only this host has the backup${source.encrypted ? '; the copies stay encrypted, so the other hosts also need the identity' : ''}`,
        where: `this host, for ${member.name}`,
        member: member.name,
        commands: member.fetch,
        notes: [
          member.here === undefined &&
            `if the member is on this host, skip this step and use ${original} instead of the copy in its restore command`,
          otherCopies.length > 0 &&
            `if the next step finds this copy damaged, repeat this step with ${otherCopies.join(' or ')} in place of ${original}`,
        ].filter((note) => note !== false),
      }),
    );
}

/** A backup without Kubernetes keys can still be restored under an API server. */
export function hasApiServers({ platform, source, apiServer }: PlanInput): boolean {
  return source.kubernetes !== false || (apiServer?.usesThisEtcd ?? platform === 'kubeadm');
}

export function usesOtherKubernetes(input: PlanInput): boolean {
  return otherEtcdOf(input) !== undefined;
}

function otherEtcdOf({ apiServer }: PlanInput): string | undefined {
  return apiServer?.usesThisEtcd === false ? apiServer.uses : undefined;
}

export function kubernetesClientsOf(input: PlanInput): KubernetesClients {
  return { lacksNewerObjects: true, otherEtcd: otherEtcdOf(input) };
}

/** Moving a manifest away does not stop a pod that a copy defines too. */
export function moveCopies({ copiedManifests = [] }: PlanInput): PlanStep[] {
  return copiedManifests.map((copied) => {
    const { notes = [], ...move } = moveCopiesStep(copied);
    const why = describeCopies(copied.manifest, copied.copies);
    return step({ ...move, name: 'move-copies', why, where: THIS_HOST, notes: [...notes, 'look for such copies on the other hosts too'] });
  });
}

export function stopClients(input: PlanInput): PlanStep {
  const common = {
    name: 'stop-clients',
    why: 'new writes would be lost in the restore, and clients would act on a partially restored cluster',
  } as const;
  const stop = hasApiServers(input)
    ? sparingOtherKubernetes(step({ ...common, ...stopApiServers(input) }), otherEtcdOf(input))
    : step({ ...common, title: 'stop everything that writes to this cluster', where: WHERE_PHRASES.clients });
  return { ...stop, notes: [...stop.notes, ...stopClientsNotes(input)] };
}

function stopApiServers({ platform, source }: PlanInput): Omit<PlanStep, 'name' | 'why' | 'member'> {
  const certain = platform === 'kubeadm' || source.kubernetes === true;
  const otherSetupNote =
    'these commands are for kubeadm; on other setups, stop kube-apiserver, kube-controller-manager and kube-scheduler as you normally would';
  return {
    title: certain ? 'stop the API servers' : 'stop the clients (for Kubernetes, the API servers)',
    where: API_SERVERS,
    commands: killPods(CONTROL_PLANE),
    answer: PODS_GONE,
    notes: platform === 'kubeadm' ? [] : [otherSetupNote],
  };
}

export function unitsOf({ unit = 'etcd', units = [] }: PlanInput): readonly string[] {
  return [...new Set([unit, ...units])];
}

export function stopMembers(input: PlanInput): PlanStep {
  const stops = unitsOf(input).map(PLATFORM_TABLE[input.platform].stop);
  return step({
    name: 'stop-etcd',
    title: "stop the old cluster's etcd",
    why: 'stop all members before the first restore: a running member holds its data directory and ports, and serves old data',
    where: EACH_MEMBER_HOST,
    ...stops[0]!,
    commands: stops.flatMap(({ commands }) => commands),
    ...(isContainerUnknown(input) && { commands: [], notes: ['stop its container, whose name is unknown: `docker ps` lists them'] }),
  });
}

function restoreSteps(input: PlanInput, members: readonly MemberPlan[]): PlanStep[] {
  const why =
    'the restore builds the new data directory next to the old one and verifies the backup. Only then does it swap in the new directory. The old directory is kept';
  const common = commonDirectories(members);
  if (common !== undefined) {
    const names = members.map(({ name }) => name);
    const replace = input.targets.some(({ member, occupied }) => names.includes(member) && occupied !== false);
    return [
      step({
        name: 'restore',
        title: `restore ${names.join(', ')}`,
        why: `${why}. The backup is read only once`,
        where: THIS_HOST,
        commands: [command(...restoreArgv(input, { ...common, members: names, here: true, replace }))],
        answer: `"member ${members[0]!.name} into ${members[0]!.dataDir}", and the same for the other members`,
      }),
    ];
  }
  return members.map((member) =>
    step({
      name: 'restore',
      title: 'restore',
      why,
      where: whereOf(member),
      member: member.name,
      commands: [member.restore],
      // If the expected output is the same for all members, it is printed only once.
      answer: `"restored ... into ${member.dataDir}"`,
    }),
  );
}

/** @returns the directories with a `{member}` placeholder, if one command can restore all members on this host */
function commonDirectories(members: readonly MemberPlan[]): Pick<MemberPlan, 'dataDir' | 'walDir'> | undefined {
  const [first] = members;
  if (first === undefined || members.length < 2 || !members.every(({ here }) => here === true)) return undefined;
  const pattern = ({ name }: MemberPlan, path: string | undefined): string | undefined => {
    const at = path?.lastIndexOf(name) ?? -1;
    return path === undefined ? undefined : at < 0 ? '' : `${path.slice(0, at)}{member}${path.slice(at + name.length)}`;
  };
  const dataDir = pattern(first, first.dataDir);
  const walDir = pattern(first, first.walDir);
  const same = members.every((each) => pattern(each, each.dataDir) === dataDir && pattern(each, each.walDir) === walDir);
  return same && dataDir !== undefined && dataDir !== '' && walDir !== '' ? { dataDir, walDir } : undefined;
}

export function startMembers(input: PlanInput, members: readonly MemberSettings[]): PlanStep[] {
  const { platform, quota } = input;
  const common = {
    name: 'start-etcd',
    title: 'start etcd',
    why:
      members.length === 1
        ? 'a single member serves clients as soon as it has started'
        : `start all members within a few minutes: no member serves clients until ${majority(members.length)} of ${members.length} are running`,
  } as const;
  // The other hosts of the old cluster still have the old data.
  const where = input.host !== undefined && members.length === 1 ? THIS_HOST : EACH_MEMBER_HOST;
  const manualStart = manualStartOf(input);
  if (manualStart !== undefined) return [step({ ...common, where, notes: [manualStart] })];
  if (platform !== 'plain') return [step({ ...common, where, commands: unitsOf(input).flatMap(PLATFORM_TABLE[platform].start) })];
  const https = members.some(({ peerUrls, clientUrls }) => includesHttps([...peerUrls, ...clientUrls]));
  const tlsFlagsOf = ({ name }: MemberSettings): readonly string[] => (https && input.tlsFlags?.[name]) || [];
  const quotaFlags = quota === undefined ? [] : [`--quota-backend-bytes=${quota}`];
  const quotaNotes =
    quota === undefined ? ['if etcd had --quota-backend-bytes, add it: no backup records it, and the default is 2 GiB'] : [];
  return members.map((member) =>
    step({
      ...common,
      where: whereOf(member),
      member: member.name,
      commands: [command('etcd', ...member.flags, ...tlsFlagsOf(member), ...quotaFlags)],
      answer: '"ready to serve client requests" in the etcd log',
      notes: [
        ...(losesTls(input, member.clientUrls) ? [LOST_TLS_NOTE] : []),
        `add any other flags that this member needs${https && tlsFlagsOf(member).length === 0 ? ', such as the certificate flags' : ''}`,
        ...quotaNotes,
        ...keptListenerNotes(input, member),
      ],
    }),
  );
}

/** @returns what to do if no known command starts the restored member */
export function manualStartOf(input: PlanInput): string | undefined {
  const { platform, host, targets, unit = 'etcd' } = input;
  if (host?.isManifestMissing === true) return `put the manifest of etcd at ${manifestPathOf(unit)}`;
  if (platform === 'plain' && isInContainer(input)) return 'start its container in your usual way';
  const needsNewVolume = platform === 'docker' && targets.some(({ movedFrom }) => movedFrom !== undefined);
  return needsNewVolume
    ? 'create the container again in your usual way: `docker start` would keep the old volume'
    : containerStartOf(input);
}

function usesConfigFile({ configFile }: PlanInput): boolean {
  return configFile !== undefined;
}

/** The other access flags, such as --cluster and --user, provide no certificates. */
function hasTlsFlags(flags: readonly string[]): boolean {
  return ['--cacert', '--cert', '--insecure-skip-tls-verify'].some((flag) => flags.includes(flag));
}

/** Falls back to the certificates of the platform. */
function accessFlagsOf(input: PlanInput): readonly string[] {
  const { certificates } = PLATFORM_TABLE[input.platform];
  if (certificates === undefined || usesConfigFile(input) || hasTlsFlags(input.accessFlags)) return input.accessFlags;
  return [...input.accessFlags, '--cacert', certificates.ca, '--cert', certificates.cert, '--key', certificates.key];
}

export function certificateNotes(input: PlanInput, members: readonly MemberSettings[]): string[] {
  const hasCertificates = usesConfigFile(input) || hasTlsFlags(accessFlagsOf(input));
  return usesTls(members) && !hasCertificates ? [ADD_CERTIFICATES_NOTE] : [];
}

function usesTls(members: readonly MemberSettings[]): boolean {
  return members.some(({ clientUrls }) => includesHttps(clientUrls));
}

function loginNotes({ login }: PlanInput): string[] {
  return login?.user === undefined ? [] : ['without a configuration file there, also add --user and --password-file'];
}

/** An address of this host does not make it the member's host: it may be a tunnel, or the plan may be kept for a new host. */
function configFileNotes(input: PlanInput, members: readonly MemberSettings[], isElsewhere: boolean): string[] {
  const { configFile, accessFlags, login, units } = input;
  const isOnMemberHost = !isElsewhere && units !== undefined;
  if (configFile === undefined || isOnMemberHost) return [];
  if (accessFlags.includes('--config')) return [`that host also needs ${configFile}`];
  const flags = [
    ...(usesTls(members) ? ['--cacert, --cert and --key'] : []),
    ...(login?.user === undefined ? [] : ['--user and --password-file']),
  ];
  return flags.length === 0
    ? []
    : [`it takes its credentials from ${configFile}. On a host without that file, add ${flags.join(', and ')}`];
}

export function check(input: PlanInput, members: readonly MemberSettings[]): PlanStep {
  const first = members.find(({ here }) => here === true) ?? members[0];
  const record = ['--record', `${first?.dataDir ?? ''}.restore.json`];
  const access = accessFlagsOf(input);
  const isElsewhere = first?.here !== true;
  // Another host lacks the certificates of this one. Without any connection flag, the check finds those of its own etcd.
  const findsConnection = isElsewhere && input.fromPod === undefined && usesTls(members) && !access.includes('--user');
  // With --endpoints, a configuration file in the default location is ignored, along with its certificates.
  // Without --endpoints, that file takes the place of the access flags.
  const endpoints = [...(usesConfigFile(input) ? [] : ['--endpoints']), shellEndpointsOf(input, members)];
  const flags = findsConnection ? [command(...record)] : [...endpoints, command(...record, ...access)];
  const connectionNotes = findsConnection
    ? [`if the check does not find the etcd of that host, add --endpoints; ${ADD_CERTIFICATES_NOTE}`, ...loginNotes(input)]
    : [...certificateNotes(input, members), ...configFileNotes(input, members, isElsewhere)];
  return step({
    name: 'check',
    title: 'check the restored cluster',
    why: 'the check compares the member list, alarms, revision and HashKV of every member with the restore record. The cluster is restored only if the check succeeds',
    where: first === undefined ? EACH_MEMBER_HOST : whereOf(first),
    commands: [['etcd-warden restore --check', ...flags].join(' ')],
    answer: `"restored: ${plural(members.length, 'the member', `all ${members.length} members`)} of cluster ...", and exit code 0`,
    notes: [
      ...connectionNotes,
      ...unreachableContainerNotes(input),
      ...(input.source.alarms.includes('NOSPACE') ? ['the restore cleared the NOSPACE alarm, so you do not need to disarm it'] : []),
    ],
  });
}

export function startClients(input: PlanInput): PlanStep {
  const common = {
    name: 'start-clients',
    why: 'do this only after the check, which cannot distinguish new writes from incorrect data',
  } as const;
  if (!hasApiServers(input)) return step({ ...common, title: 'start the clients', where: WHERE_PHRASES.sameClients });
  const pods = input.host?.knownPods ?? CONTROL_PLANE;
  const others = CONTROL_PLANE.filter((pod) => !pods.includes(pod));
  // On kubeadm, each API server uses the etcd of its own host.
  const isOnlyMember = input.platform === 'kubeadm' && input.host !== undefined && input.cluster.members.length === 1;
  const start = step({
    ...common,
    title: 'start the API servers',
    where: isOnlyMember ? THIS_HOST : API_SERVERS,
    commands: startApiServers(pods),
    answer: pods.includes('kube-apiserver') ? '"ok"' : undefined,
    notes: others.length === 0 ? [] : [`start ${others.join(', ')} in the way that you stopped them, or as your plan says`],
  });
  return sparingOtherKubernetes(start, otherEtcdOf(input));
}

export function cleanUp(input: PlanInput, members: readonly MemberSettings[]): PlanStep {
  const { targets, peers, host, stagingDir } = input;
  const movesNothing = targets.every(({ occupied, walDir }) => occupied === false && walDir === undefined);
  const replaced = movesNothing ? [] : members.flatMap(({ dataDir, walDir }) => [dataDir, walDir ?? dataDir]);
  const formerDirectory = targets.find(({ here }) => here === true)?.movedFrom;
  const isStaged = stagesCopies(input);
  // A restore does not know the staging directory of the plan that has led to it.
  const staged =
    host === undefined ? removalOf(stagingDir) : command('find', STAGING_PARENT, '-maxdepth', '1', '-name', `${STAGING_PREFIX}*`);
  return step({
    name: 'clean-up',
    title: 'after a few days, if the cluster is healthy: remove the old data directories',
    why: 'until then, you need them to roll back. They contain all data of the old cluster',
    where: EACH_MEMBER_HOST,
    commands: [
      ...new Set(replaced.map((path) => command('find', dirname(path), '-maxdepth', '2', '-name', '*.before-restore-*'))),
      ...(isStaged ? [staged] : []),
    ],
    notes: [
      ...(movesNothing
        ? [`this restore moves nothing aside: any old data is still in ${formerDirectory ?? 'the directory that etcd used before'}`]
        : ['each restore prints the commands that roll back its host: keep that output']),
      'look into each directory first: after a manual move, it may also contain backups or keys',
      ...(isStaged && host !== undefined ? [`also remove the copies of the data that a plan has left in ${STAGING_PARENT}`] : []),
      ...copiedKeysNotes(peers),
    ],
  });
}
