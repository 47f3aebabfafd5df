/** Adapts an S3 client that reaches Google with an HMAC key. */
import type { S3Client } from '@aws-sdk/client-s3';
import { type HttpRequest, toHmacRequest, withS3ObjectHeaders } from './dialect.ts';

export function adaptToGoogle(client: S3Client): void {
  // The signature must cover the changes, and is made after this step.
  client.middlewareStack.add(
    (next) => (args) => {
      const request = args.request as HttpRequest;
      Object.assign(request, toHmacRequest(request));
      return next(args);
    },
    { step: 'build', name: 'translateGoogleRequest' },
  );
  client.middlewareStack.add(
    (next) => async (args) => {
      const result = await next(args);
      const response = result.response as { headers: Record<string, string> };
      response.headers = withS3ObjectHeaders(response.headers);
      return result;
    },
    { step: 'deserialize', priority: 'low', name: 'translateGoogleResponse' },
  );
}
