/** Creates an S3 client that sends Google's headers, and a token instead of a signature. No AWS setting applies to it. */
import { S3Client } from '@aws-sdk/client-s3';
import { GOOGLE_ENDPOINT } from '../../../config/formats/store-address.ts';
import type { GsStoreConfig } from '../../../config/types.ts';
import { agentOptions, checkProxy, readCaFile, routeOf, TunnelAgent } from '../../http-agent.ts';
import { watchResponder, type Responder } from '../../responder.ts';
import { readFileStamp, type Clients } from '../client.ts';
import { checkResponses, PlainAgent } from '../transport.ts';
import type { Service } from '../service-features.ts';
import { toGoogleRequest, toS3ResponseHeaders, type HttpRequest } from './dialect.ts';
import type { Tokens } from './tokens.ts';

export function createGoogleClients(config: GsStoreConfig): Clients {
  checkProxy(config);
  const service: Service = {
    conditional: true,
    lacksConditionalCompletion: true,
    checksum: 'md5',
    receipt: 'success',
    unsigned: false,
    pathStyle: true,
    learn: () => false,
  };
  // Calls may still be using an old client, so all clients stay open until the store is closed.
  const created: S3Client[] = [];
  let caStamp: string | undefined;
  let tokens: Tokens | undefined;
  const responder = watchResponder();
  return {
    async current() {
      // With this variable, the library would print tokens.
      delete process.env['GOOGLE_SDK_NODE_LOGGING'];
      const { openTokens } = await import('./tokens.ts');
      tokens ??= openTokens(config);
      const stamp = config.caFile === undefined ? '' : readFileStamp(config.caFile);
      if (stamp !== caStamp) created.push(createClient(config, tokens, responder));
      caStamp = stamp;
      return { client: created.at(-1)!, service };
    },
    last: () => ({ service, config }),
    route: () => routeOf(config, new URL(config.endpoint ?? GOOGLE_ENDPOINT), responder.hasResponded()),
    renew: () => tokens?.renew(),
    // One endpoint serves all locations.
    moveTo() {},
    close() {
      for (const client of created) client.destroy();
    },
  };
}

function createClient(config: GsStoreConfig, tokens: Tokens, responder: Responder): S3Client {
  const { endpoint = GOOGLE_ENDPOINT } = config;
  const agent = agentOptions(config, endpoint, readCaFile(config));
  const client = new S3Client({
    endpoint,
    forcePathStyle: true,
    requestHandler: { connectionTimeout: config.connectTimeoutMs, httpAgent: new PlainAgent(agent), httpsAgent: new TunnelAgent(agent) },
    maxAttempts: 1,
    requestChecksumCalculation: 'WHEN_REQUIRED',
    responseChecksumValidation: 'WHEN_REQUIRED',
    expectContinueHeader: false,
    signer: { sign: async (request) => request },
    // Without these values, the SDK would look for them in the settings of the AWS tools.
    credentials: { accessKeyId: 'unused', secretAccessKey: 'unused' },
    region: 'auto',
    defaultsMode: 'standard',
    retryMode: 'standard',
    authSchemePreference: ['sigv4'],
    useFipsEndpoint: false,
    useDualstackEndpoint: false,
  });
  client.middlewareStack.add(
    (next) => async (args) => {
      const request = args.request as HttpRequest;
      const { headers, query } = toGoogleRequest(request);
      // Each request gets a valid token, so an upload can outlast any number of them.
      Object.assign(request, { query, headers: { ...headers, ...(await tokens.fetchHeaders()) } });
      const result = await next(args);
      const response = result.response as { headers: Record<string, string> };
      response.headers = toS3ResponseHeaders(response.headers);
      return result;
    },
    { step: 'deserialize', priority: 'low', name: 'speakToGoogle' },
  );
  checkResponses(client, responder);
  return client;
}
