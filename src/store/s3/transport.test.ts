import { once } from 'node:events';
import { createServer, get, type IncomingMessage, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { PlainAgent } from './transport.ts';

/** The body is longer than any buffer in the path, and differs at every offset. */
const body = Buffer.alloc(8 << 20);
for (let at = 0; at < body.length; at += 4) body.writeUInt32LE(Math.imul(at, 2_654_435_761) >>> 0, at);

let respond: (request: IncomingMessage, response: ServerResponse) => void;
let connections = 0;
const server = createServer((request, response) => respond(request, response)).on('connection', () => connections++);

beforeAll(async () => {
  server.listen(0, '127.0.0.1');
  await once(server, 'listening');
});
afterAll(() => {
  server.closeAllConnections();
  server.close();
});

async function sendRequest(agent: PlainAgent): Promise<IncomingMessage> {
  const { port } = server.address() as AddressInfo;
  const [response] = (await once(get({ host: '127.0.0.1', port, agent }), 'response')) as [IncomingMessage];
  return response;
}

async function blocksOf(response: IncomingMessage): Promise<Buffer[]> {
  const blocks: Buffer[] = [];
  for await (const chunk of response as AsyncIterable<Buffer>) blocks.push(chunk);
  return blocks;
}

describe('a connection with one buffer', () => {
  test('returns large blocks, which do not change later', async () => {
    respond = (_, response) => response.end(body);
    const agent = new PlainAgent();
    const whole = await blocksOf(await sendRequest(agent));
    expect(Buffer.concat(whole).equals(body)).toBe(true);
    // Without this agent, Node reads at most 64 KiB at a time.
    expect(Math.max(...whole.map(({ length }) => length))).toBeGreaterThan(64 << 10);
    agent.destroy();
  });

  test('is reused', async () => {
    connections = 0;
    const agent = new PlainAgent({ keepAlive: true });
    for (const text of ['one', 'two', 'three']) {
      respond = (_, response) => response.end(text);
      expect(Buffer.concat(await blocksOf(await sendRequest(agent))).toString()).toBe(text);
    }
    expect(connections).toBe(1);
    agent.destroy();
  });

  test('does not mix its bytes with those of other connections', async () => {
    respond = (_, response) => response.end(body);
    const agent = new PlainAgent();
    const bodies = await Promise.all(Array.from({ length: 3 }, () => sendRequest(agent).then(blocksOf)));
    expect(bodies.map((blocks) => Buffer.concat(blocks).equals(body))).toEqual([true, true, true]);
    agent.destroy();
  });

  test('applies backpressure to the sender while nothing is read', async () => {
    let waiting = false;
    respond = (_, response) => {
      waiting = !response.write(body);
      response.end();
    };
    const agent = new PlainAgent();
    const response = await sendRequest(agent);
    await once(response, 'readable');
    expect(waiting).toBe(true);
    expect(response.readableLength).toBeLessThanOrEqual(2 << 20);
    expect(Buffer.concat(await blocksOf(response)).equals(body)).toBe(true);
    agent.destroy();
  });

  test('reports a broken connection', async () => {
    respond = (_, response) => {
      response.setHeader('content-length', body.length);
      response.write(body.subarray(0, 1 << 20), () => response.destroy());
    };
    const agent = new PlainAgent();
    await expect(sendRequest(agent).then(blocksOf)).rejects.toMatchObject({ code: 'ECONNRESET' });
    agent.destroy();
  });
});
