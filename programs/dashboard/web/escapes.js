// Text in the form of the dashboard's names: \xHH is a byte, and \\ a backslash.
import { h } from './dom.js';
import { check, failure } from './parts.js';
import { t } from './words.js';

export const escaped = (text) => text.replaceAll('\\', '\\\\');

// unescaped returns the same bytes as plain text. It throws a phrase if a field could not hold them; only a text area holds line feeds.
function unescaped(text, multiline) {
  const encoded = text.replace(/\\x([0-9a-fA-F]{2})|\\\\|[\\%]/g, (match, hex) => {
    if (match === '\\') throw { key: 'error.escape' };
    return hex ? `%${hex}` : encodeURIComponent(match[0]);
  });
  let plain;
  try { plain = decodeURIComponent(encoded); } catch { throw { key: 'error.binary' }; }
  if (/[^\P{Cc}\t\n]/u.test(plain) || (!multiline && plain.includes('\n'))) throw { key: 'error.binary' };
  return plain;
}

// escapesBox switches the fields key, name and text of a form's state between the two forms. Their bytes stay the same.
export function escapesBox(s) {
  const convert = (on) => {
    const converted = (name) => [name, on ? escaped(s[name] ?? '') : unescaped(s[name] ?? '', name === 'text')];
    try {
      Object.assign(s, Object.fromEntries(['key', 'name', 'text'].map(converted)), { escaped: on, refusal: null });
    } catch (error) {
      s.refusal = error;
    }
  };
  return [check(t('value.escaped'), s.escaped, convert, 'escaped'), failure(s.refusal)];
}

// escapesMark tells an escaped value from a plain one that happens to have \x in it.
export const escapesMark = () => h('span.type.mark', { title: t('value.escaped') }, '\\xHH');
