/** Looks for an unfinished recovery: in its journal, or, without root, in what it leaves on the host. */
import { dirname } from 'node:path';
import { probePort } from '../../etcd/cluster/address-probes.ts';
import { listNames } from '../../platform/instances/files.ts';
import type { EtcdInstance } from '../../platform/instances/types.ts';
import { HELD, MANIFESTS } from '../../platform/static-pods.ts';
import type { OpenJournal } from '../../platform/attempts/journals.ts';
import type { Finding } from '../types.ts';
import { hasChangedHost, tracedFinding, unfinishedFinding } from './unfinished.ts';

export async function findInJournal(journal: OpenJournal): Promise<Finding | undefined> {
  return hasChangedHost(journal, (await findHold(journal.member)) !== undefined) ? unfinishedFinding(journal) : undefined;
}

/** @param path the journal or its directory, which this user cannot read */
export async function findTrace(instance: EtcdInstance, path: string, signal: AbortSignal): Promise<Finding | undefined> {
  const hold = await findHold(instance);
  const trace = hold === undefined ? await findPrivatePort(instance, signal) : `${hold} keeps it stopped`;
  return trace === undefined ? undefined : tracedFinding(instance.effective.name, trace, path);
}

/** Returns the file with which etcd-warden keeps etcd or its control plane stopped. Every user can see it. */
export async function findHold({ platform, unit }: { readonly platform: string; readonly unit?: string }): Promise<string | undefined> {
  if (platform !== 'kubeadm' && platform !== 'systemd') return undefined;
  const directory = platform === 'kubeadm' ? dirname(MANIFESTS) : `/etc/systemd/system/${unit}.service.d`;
  const name = (await listNames(directory)).find((each) => each.endsWith(HELD) || each === 'etcd-warden-recover.conf');
  return name && `${directory}/${name}`;
}

/** `recover` verifies a new member on one loopback port. Nothing listens at the advertised address then, not even a proxy. */
async function findPrivatePort({ label, effective }: EtcdInstance, signal: AbortSignal): Promise<string | undefined> {
  const [listen = '', ...others] = effective.listenClientUrls;
  const advertised = effective.clientUrls.filter((url) => /^https?:/.test(url));
  const port = /^https?:\/\/(?:127\.0\.0\.1|\[::1\])(:\d+)$/.exec(listen)?.[1];
  if (port === undefined || others.length > 0 || advertised.length === 0 || advertised.some((url) => url.endsWith(port))) return undefined;
  const states = await Promise.all(advertised.map((url) => probePort(url, signal)));
  return states.includes('open') ? undefined : `${label} listens only on the private address ${listen}`;
}
