/** Configures connections to object stores: the proxy and the trusted CAs. */
import type { ClientRequestArgs } from 'node:http';
import { Agent } from 'node:https';
import type { Duplex } from 'node:stream';
import type { SecureContext } from 'node:tls';
import { readCertificates } from '../config/load/file-access.ts';
import type { ObjectStoreConfig } from '../config/types.ts';
import { asError, WardenError } from '../errors.ts';
import { canUseProxy, isProxyBorrowed, networkEnvironment, PROXY_NEEDS_NEWER_NODE, proxyEnvFor, proxyUrlFor } from '../util/net/proxy.ts';
import { ALLOW_PARTIAL_CHAIN, readPemCertificates, trustSystemCas } from '../util/net/certificates.ts';
import { permissionHintFor } from '../util/permission.ts';
import { readBudget } from './read/budget.ts';

/** Reads and the ten parts of an upload must leave connections for the other calls, whose timeout runs while they wait for one. */
const SOCKETS_BESIDE_READS = 16;

/**
 * A proxy in the environment is no error on an old Node: it may be meant for other tools.
 * @throws WardenError `config-invalid`
 */
export function checkProxy({ name, proxy }: ObjectStoreConfig): void {
  if (proxy !== undefined && !canUseProxy()) throw new WardenError('config-invalid', `stores.${name}.proxy ${PROXY_NEEDS_NEWER_NODE}`);
}

/**
 * Returns the options of an HTTPS or HTTP agent.
 * @param endpoint undefined for AWS
 * @param ca the result of {@link readCaFile}
 */
export function agentOptions({ proxy }: ObjectStoreConfig, endpoint: string | undefined, ca: string | undefined) {
  const needsSystemCas = ca === undefined && !/^http:/i.test(endpoint ?? '');
  return {
    keepAlive: true,
    maxSockets: readBudget().requests + SOCKETS_BESIDE_READS,
    proxyEnv: proxy === undefined ? proxyEnvFor(endpoint, networkEnvironment()) : { HTTP_PROXY: proxy, HTTPS_PROXY: proxy },
    ...ALLOW_PARTIAL_CHAIN,
    ...(needsSystemCas ? trustSystemCas() : {}),
    ...(ca === undefined ? {} : { ca }),
  };
}

/** The way from this host to a store. */
export interface Route {
  readonly endpoint: URL;
  /** The forward proxy, without its password, and the setting that names it. */
  readonly proxy: { readonly origin: string; readonly setting: string; readonly isOfStore: boolean } | undefined;
  /** The setting that names a proxy which this Node cannot use. The connection is direct. */
  readonly ignoredProxySetting?: string;
  /** The store itself has responded before. */
  readonly hasResponded: boolean;
}

export function routeOf(config: Pick<ObjectStoreConfig, 'proxy'>, endpoint: URL, hasResponded: boolean, env = networkEnvironment()): Route {
  const isOfStore = config.proxy !== undefined;
  const origin = URL.parse(config.proxy ?? proxyUrlFor(endpoint, env) ?? '')?.origin;
  const variable = endpoint.protocol === 'http:' ? 'HTTP_PROXY' : 'HTTPS_PROXY';
  const ofEnvironment = isProxyBorrowed() ? `the service's ${variable} (docs/reference/systemd.md#proxy-and-private-ca)` : variable;
  const setting = isOfStore ? '`proxy` of this store' : ofEnvironment;
  if (origin === undefined) return { endpoint, proxy: undefined, hasResponded };
  if (!canUseProxy()) return { endpoint, proxy: undefined, ignoredProxySetting: setting, hasResponded };
  return { endpoint, proxy: { origin, setting, isOfStore }, hasResponded };
}

const TUNNEL_CODE = 'ERR_PROXY_TUNNEL';

/**
 * An HTTPS agent whose tunnel errors have the status in their code, because the Azure SDK keeps only the code and the
 * message. The message of Node is dropped: some versions put the password of the proxy into it.
 */
export class TunnelAgent extends Agent {
  /** Node would parse `ca` for each connection, which takes 6 ms and 750 KiB if it includes the system CAs. */
  #secureContext: SecureContext | undefined;

  override createConnection(
    options: ClientRequestArgs,
    onCreated?: (error: Error | null, stream: Duplex) => void,
  ): Duplex | null | undefined {
    // The default CAs are already parsed, and may be renewed while the agent lives.
    if (this.options.ca !== undefined) this.#secureContext ??= process.getBuiltinModule('node:tls').createSecureContext(this.options);
    const withContext = { ...options, secureContext: this.#secureContext };
    return super.createConnection(withContext, (error, stream) => {
      const tunnel = error === null ? undefined : tunnelStatusOf(error);
      if (tunnel === undefined) return onCreated?.(error, stream);
      const { status } = tunnel;
      const message = `the proxy did not connect to ${options.host}${status === undefined ? '' : `: status ${status}`}`;
      return onCreated?.(
        Object.assign(new Error(message), { code: status === undefined ? TUNNEL_CODE : `${TUNNEL_CODE}_${status}` }),
        stream,
      );
    });
  }
}

/** Returns undefined unless a forward proxy did not open a tunnel. Without a status, it did not respond in HTTP. */
export function tunnelStatusOf(error: Error): { readonly status: number | undefined } | undefined {
  const { code, statusCode } = error as { code?: unknown; statusCode?: number };
  if (typeof code !== 'string' || !code.startsWith(TUNNEL_CODE)) return undefined;
  return { status: statusCode || Number(code.slice(TUNNEL_CODE.length + 1)) || undefined };
}

/** CA certificates that a setting of the provider's own tools names. */
export interface CaBundle {
  /** The name of the setting. */
  readonly from: string;
  readonly path: string;
}

/**
 * Returns the content of `caFile`, or else the bundle in addition to the system CAs.
 * @throws WardenError `config-invalid`
 */
export function readCaFile({ caFile }: ObjectStoreConfig, bundle?: CaBundle): string | undefined {
  if (caFile !== undefined) return readBundle({ from: 'caFile', path: caFile });
  // The AWS CLI and the Azure CLI both read this variable. It is also set for other tools, so it may name a directory.
  const shared = networkEnvironment()['REQUESTS_CA_BUNDLE'];
  const own = bundle === undefined ? (shared ? readPemCertificates(shared).join('\n') : '') : readBundle(bundle);
  return own === '' ? undefined : withSystemCas(own);
}

export function withSystemCas(certificates: string): string {
  const system = trustSystemCas().ca ?? process.getBuiltinModule('node:tls').getCACertificates('default');
  return [certificates, ...system].join('\n');
}

function readBundle({ from, path }: CaBundle): string {
  try {
    return readCertificates(path);
  } catch (error) {
    throw new WardenError('config-invalid', `${from} ${path} cannot be read: ${asError(error).message}`, {
      hint: permissionHintFor(error),
      cause: error,
    });
  }
}
