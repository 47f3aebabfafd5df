/** Manages the daemon's two listeners: one for probes and metrics, and one for the API. */
import { readFileSync } from 'node:fs';
import { isLoopback } from '../config/formats/endpoint.ts';
import { UnusableSecret } from '../config/load/secret.ts';
import type { Config, Secret } from '../config/types.ts';
import { asError, WardenError } from '../errors.ts';
import type { Logger } from '../telemetry/logger.ts';
import { parseAddress, type Address } from './address.ts';
import { listen, type Listener, type Service, type Tls } from './listener.ts';
import { acceptedHosts, apiRoutes, probeRoutes } from './routes.ts';
import type { ApiSource, ProbeSource } from './types.ts';
import { decodeText } from '../util/decode-text.ts';

type Name = 'probes' | 'api';
type Settings = Pick<Config, 'http' | 'api'>;

/** A listener as the configuration describes it. */
interface ListenerSpec extends Service {
  readonly option: string;
  readonly address: Address;
}

interface OpenListener {
  readonly wanted: ListenerSpec;
  readonly listener: Listener;
}

export class Listeners {
  readonly #sources: { readonly probes: ProbeSource; readonly api: ApiSource };
  readonly #logger: Logger;
  readonly #open = new Map<Name, OpenListener>();
  #settings: Settings | undefined;
  #token: () => string | undefined = () => undefined;
  /** The last `refresh` failure, so that it is logged once instead of every minute. */
  #lastLoggedError: string | undefined;
  /** Serializes changes. */
  #changing: Promise<void> = Promise.resolve();

  constructor(sources: { readonly probes: ProbeSource; readonly api: ApiSource }, logger: Logger) {
    this.#sources = sources;
    this.#logger = logger;
  }

  address(name: Name): Address | undefined {
    return this.#open.get(name)?.listener.address;
  }

  /**
   * Opens the configured listeners. A listener with an unchanged address stays open and gets the new settings. New
   * addresses open before old ones close. If anything fails, the old listeners stay.
   * @throws WardenError `config-invalid`, `address-unusable`
   */
  apply(settings: Settings): Promise<void> {
    return this.#enqueue(() => this.#apply(settings));
  }

  /**
   * Call once a minute. Re-reads the certificate and the token, and opens any listener that is missing because its port
   * was in use during a reload. After a failure the old certificate and token stay in use.
   */
  refresh(): Promise<void> {
    return this.#enqueue(() => this.#refresh());
  }

  close(): Promise<void> {
    return this.#enqueue(async () => {
      this.#settings = undefined;
      await closeAll(this.#open);
    });
  }

  #enqueue(change: () => Promise<void>): Promise<void> {
    const done = this.#changing.then(change);
    this.#changing = done.catch(() => {});
    return done;
  }

  async #apply(settings: Settings): Promise<void> {
    checkApi(settings.api);
    const token = tokenReader(settings.api.token, this.#logger);
    // If the file becomes invalid before the first request, this token stays in use.
    if (settings.api.listen !== undefined) token();
    const wanted = this.#buildSpecs(settings, token);
    const isUnchanged = (name: Name): boolean => sameAddress(this.#open.get(name)?.wanted.address, wanted.get(name)?.address);
    const added = new Map([...wanted].filter(([name]) => !isUnchanged(name)));
    const removed = new Map([...this.#open].filter(([name]) => !isUnchanged(name)));
    const opened = await this.#replace(removed, added);
    for (const [name, next] of wanted) {
      const listener = opened.get(name)?.listener ?? this.#open.get(name)!.listener;
      if (!opened.has(name)) listener.serve(next);
      this.#open.set(name, { wanted: next, listener });
    }
    for (const name of removed.keys()) if (!wanted.has(name)) this.#open.delete(name);
    this.#settings = settings;
    this.#token = token;
    this.#lastLoggedError = undefined;
  }

  async #refresh(): Promise<void> {
    if (this.#settings === undefined) return;
    if (this.#settings.api.listen !== undefined) this.#token();
    try {
      for (const [name, wanted] of this.#buildSpecs(this.#settings, this.#token)) {
        const open = this.#open.get(name);
        if (open === undefined) this.#open.set(name, { wanted, listener: await listen({ ...wanted, logger: this.#logger }) });
        else open.listener.serve(wanted);
      }
      this.#lastLoggedError = undefined;
    } catch (thrown) {
      const error = asError(thrown);
      if (error.message !== this.#lastLoggedError)
        this.#logger.error({ error }, 'failed to refresh the listeners; open listeners keep their settings');
      this.#lastLoggedError = error.message;
    }
  }

  #buildSpecs({ http, api }: Settings, token: () => string | undefined): Map<Name, ListenerSpec> {
    const wanted = new Map<Name, ListenerSpec>();
    if (http.listen !== undefined) {
      const address = parseAddress(http.listen, 'http.listen');
      const details = http.details === 'always' || isLoopback(http.listen);
      const handler = probeRoutes(this.#sources.probes, { hosts: acceptedHosts(address.host, api.hosts), details });
      wanted.set('probes', { option: 'http.listen', address, handler });
    }
    if (api.listen !== undefined) {
      const address = parseAddress(api.listen, 'api.listen');
      const handler = apiRoutes({ source: this.#sources.api, token, hosts: acceptedHosts(address.host, api.hosts) });
      wanted.set('api', { option: 'api.listen', address, handler, tls: readTls(api) });
    }
    return wanted;
  }

  async #replace(removed: ReadonlyMap<Name, OpenListener>, added: ReadonlyMap<Name, ListenerSpec>): Promise<Map<Name, OpenListener>> {
    const ports = new Set([...removed.values()].map(({ listener }) => listener.address.port));
    let opened: Map<Name, OpenListener>;
    try {
      opened = await this.#openAll(added);
    } catch (error) {
      // The new listener may need the port of an old listener: the two swap ports, or one changes to all interfaces.
      if (![...added.values()].some(({ address }) => ports.has(address.port))) throw error;
      await closeAll(removed);
      for (const name of removed.keys()) this.#open.delete(name);
      return this.#openAll(added).catch(async (retryError: unknown) => {
        const old = new Map([...removed].map(([name, { wanted }]) => [name, wanted]));
        for (const [name, open] of await this.#openAll(old)) this.#open.set(name, open);
        throw retryError;
      });
    }
    await closeAll(removed);
    return opened;
  }

  async #openAll(wanted: ReadonlyMap<Name, ListenerSpec>): Promise<Map<Name, OpenListener>> {
    const opened = new Map<Name, OpenListener>();
    try {
      for (const [name, spec] of wanted) opened.set(name, { wanted: spec, listener: await listen({ ...spec, logger: this.#logger }) });
      return opened;
    } catch (error) {
      await closeAll(opened);
      throw error;
    }
  }
}

async function closeAll(open: ReadonlyMap<Name, OpenListener>): Promise<void> {
  await Promise.all([...open.values()].map(({ listener }) => listener.close()));
}

function sameAddress(a: Address | undefined, b: Address | undefined): boolean {
  return a !== undefined && b !== undefined && a.host === b.host && a.port === b.port;
}

/** Configuration loading performs the same checks. They are repeated here, where the API is exposed to the network. */
export function checkApi(api: Config['api']): void {
  if (api.listen === undefined) return;
  const { host } = parseAddress(api.listen, 'api.listen');
  if (api.token === undefined) {
    throw new WardenError('config-invalid', 'api.listen: the API requires a token', {
      hint: 'write a random token to a file that only the daemon can read, and set api.tokenFile',
    });
  }
  if ((api.certFile === undefined) !== (api.keyFile === undefined))
    throw new WardenError('config-invalid', 'api.certFile and api.keyFile must be set together; set both or neither');
  if (!isLoopback(api.listen) && api.certFile === undefined) {
    const message = `api.listen: ${host === '' ? 'the wildcard address' : host} is exposed to the network, which requires TLS`;
    throw new WardenError('config-invalid', message, { hint: 'set api.certFile and api.keyFile, or listen on 127.0.0.1' });
  }
}

/** @throws WardenError `config-invalid` if the files cannot be read or do not match */
function readTls({ certFile, keyFile }: Config['api']): Tls | undefined {
  if (certFile === undefined || keyFile === undefined) return undefined;
  try {
    const tls = { cert: decodeText(readFileSync(certFile)), key: decodeText(readFileSync(keyFile)) };
    process.getBuiltinModule('node:tls').createSecureContext(tls);
    return tls;
  } catch (error) {
    const message = `api.certFile ${certFile} and api.keyFile ${keyFile} cannot be used: ${asError(error).message}`;
    throw new WardenError('config-invalid', message, { cause: error });
  }
}

/**
 * Reads the API token for each request, so that a changed file takes effect immediately. If the file contains no usable
 * token, for example because it is half written, the old token stays valid. If the file is missing, the API rejects
 * every request. Each failure is logged once.
 */
function tokenReader(secret: Secret | undefined, logger: Logger): () => string | undefined {
  let last: string | undefined;
  let logged: string | undefined;
  return () => {
    try {
      const token = secret?.read();
      if (logged !== undefined) logger.info({}, 'the API token is usable again');
      logged = undefined;
      last = token;
      return token;
    } catch (thrown) {
      const error = asError(thrown);
      const keeps = error instanceof UnusableSecret && last !== undefined;
      if (error.message !== logged) {
        const consequence = keeps
          ? 'the new API token is unusable; the old one stays valid'
          : 'the API has no token and rejects every request';
        logger.error({ error }, consequence);
      }
      logged = error.message;
      if (!keeps) last = undefined;
      return last;
    }
  };
}
