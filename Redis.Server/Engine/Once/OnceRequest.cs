using Redis.Server.Engine.Values;

namespace Redis.Server.Engine.Once;

/// <summary>
/// The fingerprint of a request: a hash that detects when a client reuses an idempotency token for a different request.
/// </summary>
/// <param name="Value">The fingerprint stored with the reply.</param>
/// <param name="Legacy">
/// The fingerprint as older releases computed it (before <see cref="Formats.GroupVersion.StrictTokens"/>). It lets a
/// retry find a reply that was stored before an upgrade.
/// </param>
internal readonly record struct RequestFingerprint(ulong Value, ulong Legacy)
{
    public bool Matches(ulong stored) => stored == Value || stored == Legacy;
}

/// <summary>A request with a token. Its slot is that of the first key, or -1, and its version is RESP's.</summary>
internal readonly ref struct OnceRequest(ReadOnlySpan<byte> token, ulong hash, RequestFingerprint fingerprint, int slot,
    int version)
{
    public OnceRequest(ReadOnlySpan<byte> token, ulong fingerprint, int slot, int version)
        : this(token, SipHash.Hash(token), new RequestFingerprint(fingerprint, fingerprint), slot, version)
    {
    }

    public readonly ReadOnlySpan<byte> Token = token;
    public readonly ulong Hash = hash;
    public readonly RequestFingerprint Fingerprint = fingerprint;
    public readonly int Slot = slot;
    public readonly int Version = version;
}

/// <summary>
/// A heap copy of a <see cref="OnceRequest"/>, kept while its command is blocked (<see cref="Store.BlockedClient"/>).
/// </summary>
internal sealed record OnceWaiter(byte[] Token, ulong Fingerprint, int Slot, int Version)
{
    public OnceWaiter(in OnceRequest request)
        : this(request.Token.ToArray(), request.Fingerprint.Value, request.Slot, request.Version)
    {
    }

    // Not public: a record's generated ToString boxes its public properties, which is invalid IL for a ref struct.
    internal OnceRequest Request => new(Token, Fingerprint, Slot, Version);
}
