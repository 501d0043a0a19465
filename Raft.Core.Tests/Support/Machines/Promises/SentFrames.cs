using System.Buffers;
using Raft.Storage.Links;

namespace Raft.Core.Tests.Harness.Machines;

/// <summary>Finds the frames in what one end of a connection sends, if that is a link between members.</summary>
internal sealed class SentFrames
{
    private readonly ArrayBufferWriter<byte> _unfinished = new();
    private readonly FrameVerifier _verifier = new();
    private bool _hasSent;
    private bool _isLink;
    private bool _hasFrames;

    /// <summary>Whether the unfinished frame has the mark of a checksum, which those of a handshake lack.</summary>
    private bool HasChecksums => _unfinished.WrittenSpan is [_, _, _, >= 0x80, ..];

    /// <summary>Returns the frames that end in these bytes. Each is valid until the next one is taken.</summary>
    public IEnumerable<ReadOnlyMemory<byte>> Split(ReadOnlyMemory<byte> bytes, SentFrames otherEnd)
    {
        _isLink = _isLink || otherEnd._isLink || BeginsLink(bytes.Span);
        _hasSent = true;
        if (!_isLink)
            yield break;

        bytes = SkipHandshake(bytes);
        while (!bytes.IsEmpty)
        {
            int count = Math.Min(CountMissing(), bytes.Length);
            _unfinished.Write(bytes.Span[..count]);
            bytes = bytes[count..];
            if (CountMissing() > 0)
                continue;

            yield return HasChecksums ? FrameVerifier.FrameIn(_unfinished.WrittenMemory) : _unfinished.WrittenMemory;
            _unfinished.ResetWrittenCount();
        }
    }

    /// <summary>The highest byte of a short frame's length is zero, which no byte of a text is.</summary>
    private static bool BeginsWithFrame(ReadOnlySpan<byte> bytes) => bytes is [_, _, _, 0, ..];

    /// <summary>The library's handshake is a frame, and the server's is a command.</summary>
    private bool BeginsLink(ReadOnlySpan<byte> bytes) =>
        (!_hasSent && BeginsWithFrame(bytes)) || bytes.IndexOf("\r\nraft.peer\r\n"u8) >= 0;

    private ReadOnlyMemory<byte> SkipHandshake(ReadOnlyMemory<byte> bytes)
    {
        while (!_hasFrames && bytes.Span is [(byte)'*' or (byte)'+' or (byte)'-', _, _, >= (byte)'\n' and < 0x80, ..])
        {
            // The dialling node sends no frame until its commands are answered. A reply is one line.
            if (bytes.Span[0] == '*')
                return default;

            bytes = bytes[(bytes.Span.IndexOf("\r\n"u8) + 2)..];
        }

        _hasFrames |= !bytes.IsEmpty;
        return bytes;
    }

    private int CountMissing()
    {
        ReadOnlySpan<byte> arrived = _unfinished.WrittenSpan;
        int length = HasChecksums ? _verifier.Measure(arrived) : PeerCodec.FrameLength(arrived);
        return length > 0 ? length - arrived.Length : 1;
    }
}
