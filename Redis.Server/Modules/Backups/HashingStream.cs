using System.Security.Cryptography;

namespace Redis.Server.Modules.Backups;

/// <summary>
/// Computes the SHA-256 of the bytes that are read or written through it. Unlike CryptoStream it never reads ahead. It
/// leaves the inner stream open.
/// </summary>
internal sealed class HashingStream(Stream inner) : StreamBase
{
    private readonly IncrementalHash _hash = IncrementalHash.CreateHash(HashAlgorithmName.SHA256);

    public override bool CanRead => inner.CanRead;

    public override bool CanWrite => inner.CanWrite;

    public byte[] CurrentHash() => _hash.GetCurrentHash();

    public override int Read(Span<byte> buffer)
    {
        int count = inner.Read(buffer);
        _hash.AppendData(buffer[..count]);
        return count;
    }

    public override void Write(ReadOnlySpan<byte> buffer)
    {
        _hash.AppendData(buffer);
        inner.Write(buffer);
    }

    public override void Flush() => inner.Flush();

    protected override void Dispose(bool disposing)
    {
        if (disposing)
            _hash.Dispose();

        base.Dispose(disposing);
    }
}
