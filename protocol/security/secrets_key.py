"""The masters' key file, and the encryption of tasks' secrets with its keys.

The file has one key per line, as 64 hexadecimal digits, with the newest key last. Values are
encrypted with AES-SIV (RFC 5297), which authenticates the role and the name with the value. It
needs no nonce, so a master can tell that a value is unchanged by comparing ciphertexts.
"""

import re
import secrets

from cryptography.exceptions import InvalidTag
from cryptography.hazmat.primitives.ciphers.aead import AESSIV
from cryptography.hazmat.primitives.hashes import SHA256
from cryptography.hazmat.primitives.kdf.hkdf import HKDF

from protocol.errors import QuorateError
from protocol.parsing.text_files import FileError, read_text

KEY_BYTES, CIPHER_KEY_BYTES, ID_BYTES = 32, 64, 6
KEYS_MAX = 64
BLOCK_BYTES = 64  # Values are padded to a multiple of this, which hides a password's length.
PADDING = b"\x80"  # Ends the value. Zeros follow it.
HEADER = "# The keys that encrypt tasks' secrets, newest last. No backup holds them: keep a copy.\n"

_KEY = re.compile(r"[0-9a-fA-F]{64}")


class SecretsKeyError(QuorateError):
    """The key file is unusable, or a value cannot be decrypted."""


class SecretsKey:
    """One key. Its `id` is stored with each ciphertext, and reveals nothing about the key."""

    def __init__(self, key: bytes) -> None:
        self.id = _derive(key, b"id", ID_BYTES).hex()
        self._cipher = AESSIV(_derive(key, b"cipher", CIPHER_KEY_BYTES))

    def encrypt(self, role: str, name: str, value: bytes) -> bytes:
        """Return a ciphertext that is valid only for this role and name."""
        padded = value + PADDING + bytes(-(len(value) + 1) % BLOCK_BYTES)
        return self._cipher.encrypt(padded, _associated_data(role, name))

    def decrypt(self, role: str, name: str, ciphertext: bytes) -> bytes:
        """Return the value. Raises: SecretsKeyError."""
        try:
            padded = self._cipher.decrypt(ciphertext, _associated_data(role, name))
        except InvalidTag:
            raise SecretsKeyError("its stored value fails authentication; set it again") from None
        return padded.rpartition(PADDING)[0]


def new_key_entry() -> str:
    """Return a random key as a line of a key file, below a comment with its id."""
    key = secrets.token_bytes(KEY_BYTES)
    return f"# key {SecretsKey(key).id}\n{key.hex()}\n"


def new_key_file() -> str:
    """Return the text of a key file with one random key."""
    return HEADER + new_key_entry()


def parse_key_file(text: str, path: str) -> dict[str, SecretsKey]:
    """Return the keys by id, oldest first. Raises: SecretsKeyError, which quotes no line."""
    keys = []
    for number, line in enumerate(map(str.strip, text.splitlines()), 1):
        if _KEY.fullmatch(line):
            keys.append(SecretsKey(bytes.fromhex(line)))
        elif line and not line.startswith("#"):
            raise SecretsKeyError(f"{path}:{number}: expected a key of 64 hexadecimal digits")
    if not 0 < len(keys) <= KEYS_MAX:
        raise SecretsKeyError(f"{path} has {len(keys)} keys; it must have 1 to {KEYS_MAX}")
    return {key.id: key for key in keys}


def load_key_file(path: str) -> dict[str, SecretsKey]:
    """Read the keys by id, oldest first. Raises: SecretsKeyError."""
    try:
        return parse_key_file(read_text(path), path)
    except FileError as error:
        raise SecretsKeyError(str(error)) from None


def _derive(key: bytes, purpose: bytes, size_bytes: int) -> bytes:
    return HKDF(SHA256(), size_bytes, salt=None, info=b"quorate secrets " + purpose).derive(key)


def _associated_data(role: str, name: str) -> list[bytes]:
    return [f"role {role}".encode(), f"name {name}".encode()]
