import type { Receiver } from '../config/types.ts';
import { WardenError } from '../errors.ts';
import { messageFor, rejection } from './payloads.ts';
import { post } from './post.ts';
import type { Notice } from './types.ts';

/** Sends all notices in one notification. @throws WardenError if the receiver does not accept it */
export async function send({ kind, url, secret }: Receiver, notices: readonly Notice[], nowMs: number, signal: AbortSignal): Promise<void> {
  const keys = { url: url.read(), secret: secret?.read() };
  const { status, body } = await post(messageFor(kind, notices, { ...keys, nowMs }), signal);
  if (status < 200 || status > 299) throw new WardenError('failed', `${kind}: ${new URL(keys.url).host} responded with status ${status}`);
  const why = rejection(kind, body);
  if (why !== undefined) throw new WardenError('failed', `${kind} rejected the notification: ${redact(why, keys)}`);
}

/** Redacts secrets from a receiver's response, which may quote the key that it rejects. */
function redact(text: string, { url, secret }: { url: string; secret: string | undefined }): string {
  const { pathname, searchParams } = new URL(url);
  const keys = [secret ?? '', ...pathname.split('/'), ...searchParams.values()].filter((key) => key.length >= 8);
  return keys.reduce((left, key) => left.replaceAll(key, '***'), text);
}
