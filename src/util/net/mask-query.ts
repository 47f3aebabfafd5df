/** Hides the query values of a configured URL, because one may be a token. */

const MASK = '********';
/** In a suggested command, the operator replaces this word. */
const PLACEHOLDER = 'VALUE';
/** A quote at the end encloses the URL. */
const URL_WITH_QUERY = /\bhttps?:\/\/[^\s?]*\?\S*[^\s'"]/gi;
/** Without a value, the name may be the token itself, perhaps with the padding of Base64. */
const NAME_BEFORE_VALUE = /^[^=]*=(?=[^=])/;

/** @param url need not be valid */
export function maskQuery(url: string, mask = MASK): string {
  return url.replace(/(?<=\?).+/s, (query) => {
    const parameters = query.split('&').map((parameter) => `${NAME_BEFORE_VALUE.exec(parameter)?.[0] ?? ''}${mask}`);
    return parameters.join('&');
  });
}

/** Masks the query of each HTTP URL in a text. */
export function maskQueriesIn(text: string): string {
  return text.replaceAll(URL_WITH_QUERY, (url) => maskQuery(url));
}

/** Puts placeholders into the arguments that are HTTP URLs. */
export function withQueryPlaceholders(args: readonly string[]): string[] {
  return args.map((arg) => (/^https?:\/\//i.test(arg) ? maskQuery(arg, PLACEHOLDER) : arg));
}
