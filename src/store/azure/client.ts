/**
 * Creates the SDK client, and recreates it when a secret or the CA file changes.
 *
 * The SDK's own retries are disabled, because calls.ts counts attempts and sets a deadline for each.
 */
import { Agent as HttpAgent } from 'node:http';
import { Agent as HttpsAgent } from 'node:https';
import { AnonymousCredential, ContainerClient, StorageSharedKeyCredential, type StoragePipelineOptions } from '@azure/storage-blob';
import type { AzureStoreConfig } from '../../config/types.ts';
import { agentOptions, authorityOf, checkProxy } from '../agent.ts';
import { placeOf, type Login, type Place } from './login.ts';
import { pipelineFor, versionFor } from './version.ts';

/** Secret files are re-read after this time, because they may have been rotated. */
const SECRETS_LAST_MS = 30_000;

export interface Clients {
  /** Returns the client for the next attempt. */
  current(): Promise<ContainerClient>;
  /**
   * Re-reads the secrets.
   * @returns whether the next attempt uses different credentials
   */
  renew(): Promise<boolean>;
  /** Returns the credentials of the last attempt. */
  login(): Login | undefined;
  close(): void;
}

interface Made {
  readonly client: ContainerClient;
  readonly place: Place;
  /** All inputs from which the client was created. */
  readonly source: string;
  readonly readAtMs: number;
}

/** @throws WardenError `config-invalid` */
export function createClients(config: AzureStoreConfig): Clients {
  checkProxy(config);
  // Calls may still be using an old client, so all connections stay open until the store is closed.
  const agents: HttpAgent[] = [];
  let made: Made | undefined;

  async function make(): Promise<Made> {
    const place = placeOf(config);
    const ca = authorityOf(config);
    const source = JSON.stringify([place, ca]);
    const readAtMs = performance.now();
    if (made?.source === source) return { ...made, readAtMs };
    const options = agentOptions(config, place.endpoint, ca);
    const agent = /^http:/i.test(place.endpoint) ? new HttpAgent(options) : new HttpsAgent(options);
    agents.push(agent);
    return { client: await clientFor(config, place, agent), place, source, readAtMs };
  }

  return {
    async current() {
      if (made === undefined || performance.now() - made.readAtMs > SECRETS_LAST_MS) made = await make();
      return made.client;
    },
    async renew() {
      const before = made;
      // Recreating the credential of an identity also discards its cached token.
      if (before !== undefined && isIdentity(before.place.login)) made = undefined;
      made = await make();
      return made.client !== before?.client;
    },
    login: () => made?.place.login,
    close() {
      for (const agent of agents) agent.destroy();
    },
  };
}

function isIdentity({ kind }: Login): boolean {
  return kind !== 'key' && kind !== 'sas';
}

async function clientFor(
  { container, accessTier }: AzureStoreConfig,
  { endpoint, login }: Place,
  agent: HttpAgent,
): Promise<ContainerClient> {
  const url = `${endpoint}/${container}`;
  // The SDK passes `agent` on, although its types omit it. An agent also disables the SDK's own proxy handling.
  const options = { agent, retryOptions: { maxTries: 1 } } as StoragePipelineOptions;
  const version = versionFor(accessTier);
  if (login.kind === 'key')
    return new ContainerClient(url, pipelineFor(new StorageSharedKeyCredential(login.account, login.key), version, options));
  if (login.kind === 'sas') return new ContainerClient(`${url}?${login.sas}`, pipelineFor(new AnonymousCredential(), version, options));
  const { credentialFor } = await import('./identity.ts');
  return new ContainerClient(url, pipelineFor(credentialFor(login, agent as HttpsAgent), version, options));
}
