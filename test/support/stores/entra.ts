import type { IncomingMessage, ServerResponse } from 'node:http';
import { createServer } from 'node:https';
import { createServer as createPlainServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { text } from 'node:stream/consumers';

/** Issues tokens like Microsoft Entra (https) and like the managed identity services of VMs and App Service (http). */
export interface Entra extends AsyncDisposable {
  /** The value for AZURE_AUTHORITY_HOST. */
  readonly authority: string;
  /** The value for IDENTITY_ENDPOINT and AZURE_POD_IDENTITY_AUTHORITY_HOST. */
  readonly identityEndpoint: string;
  /** The received requests, with their paths and their query and body fields. */
  readonly requests: readonly { readonly path: string; readonly fields: Readonly<Record<string, string>> }[];
  /** Responds with this error instead of a token. */
  refuse(error: { readonly error: string; readonly error_description: string } | undefined): void;
}

export async function startEntra(certificate: { readonly cert: string; readonly key: string }): Promise<Entra> {
  const requests: { path: string; fields: Record<string, string> }[] = [];
  let refusal: object | undefined;

  async function respond(request: IncomingMessage, response: ServerResponse): Promise<void> {
    const url = new URL(request.url ?? '/', 'https://entra');
    const fields = Object.fromEntries([...url.searchParams, ...new URLSearchParams(await text(request))]);
    requests.push({ path: url.pathname, fields });
    const expires = Math.floor(Date.now() / 1000) + 3600;
    const tenant = `${authority}${url.pathname.replace(/\/v2\.0.*$/, '')}`;
    const isDocument = url.pathname.endsWith('openid-configuration');
    const document = {
      issuer: `${tenant}/v2.0`,
      authorization_endpoint: `${tenant}/oauth2/v2.0/authorize`,
      token_endpoint: `${tenant}/oauth2/v2.0/token`,
      jwks_uri: `${tenant}/discovery/v2.0/keys`,
    };
    const token = {
      token_type: 'Bearer',
      access_token: tokenUntil(expires),
      expires_in: 3600,
      expires_on: String(expires),
      resource: 'https://storage.azure.com',
    };
    response.writeHead(refusal === undefined || isDocument ? 200 : 400, { 'content-type': 'application/json' });
    response.end(JSON.stringify(isDocument ? document : (refusal ?? token)));
  }

  const listener = (request: IncomingMessage, response: ServerResponse): void => void respond(request, response);
  const servers = [createServer(certificate, listener), createPlainServer(listener)];
  const [port, plainPort] = await Promise.all(
    servers.map(async (server) => {
      await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
      return (server.address() as AddressInfo).port;
    }),
  );
  const authority = `https://127.0.0.1:${port}`;
  return {
    authority,
    identityEndpoint: `http://127.0.0.1:${plainPort}`,
    requests,
    refuse: (error) => void (refusal = error),
    async [Symbol.asyncDispose]() {
      for (const server of servers) {
        server.closeAllConnections();
        server.close();
      }
    },
  };
}

/** Azurite checks all fields, but not the signature. */
function tokenUntil(exp: number): string {
  const part = (value: object): string => Buffer.from(JSON.stringify(value)).toString('base64url');
  const claims = { aud: 'https://storage.azure.com', iss: 'https://sts.windows.net/test/', iat: exp - 3600, nbf: exp - 3600, exp };
  return `${part({ alg: 'HS256', typ: 'JWT' })}.${part(claims)}.c2lnbmF0dXJl`;
}
