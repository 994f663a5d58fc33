"""Compress and decompress in slices, so that the event loop still renews the leader's lease."""

import asyncio
import zlib

SLICE_BYTES = 256 << 10  # about 10 ms of work
LEVEL = 1


async def compress(content: bytes) -> bytes:
    """Return the content in zlib's format."""
    compressor, view, parts = zlib.compressobj(LEVEL), memoryview(content), []
    for start in range(0, len(content), SLICE_BYTES):
        if start:
            await asyncio.sleep(0)
        parts.append(compressor.compress(view[start : start + SLICE_BYTES]))
    return b"".join([*parts, compressor.flush()])


async def decompress(content: bytes) -> bytes:
    """Return the original content. Raises: zlib.error if it is damaged or incomplete."""
    decompressor, view, parts = zlib.decompressobj(), memoryview(content), []
    for start in range(0, len(content), SLICE_BYTES):
        if start:
            await asyncio.sleep(0)
        parts.append(decompressor.decompress(view[start : start + SLICE_BYTES]))
    if not decompressor.eof:
        raise zlib.error("the compressed content is incomplete")
    return b"".join(parts)
