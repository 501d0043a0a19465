namespace Redis.Server.Data;

/// <summary>The fingerprint of a request: the same token with another request is a mistake.</summary>
/// <param name="Value">What is stored with its answer.</param>
/// <param name="Legacy">What was stored before <see cref="GroupVersion.StrictTokens"/>, so that a retry still finds its
/// answer after an upgrade.</param>
internal readonly record struct OnceSum(ulong Value, ulong Legacy)
{
    public bool Matches(ulong stored) => stored == Value || stored == Legacy;
}

/// <summary>A request with a token (RAFT.ONCE).</summary>
/// <param name="token">What its client calls it by.</param>
/// <param name="hash">That of the token.</param>
/// <param name="sum">Its fingerprint.</param>
/// <param name="slot">Of its first key; -1: it has none.</param>
/// <param name="version">Of RESP, in which it is answered.</param>
internal readonly ref struct OnceRequest(ReadOnlySpan<byte> token, ulong hash, OnceSum sum, int slot, int version)
{
    public OnceRequest(ReadOnlySpan<byte> token, ulong sum, int slot, int version)
        : this(token, SipHash.Hash(token), new OnceSum(sum, sum), slot, version)
    {
    }

    public readonly ReadOnlySpan<byte> Token = token;
    public readonly ulong Hash = hash;
    public readonly OnceSum Sum = sum;
    public readonly int Slot = slot;
    public readonly int Version = version;
}

/// <summary>The same of one that waits (<see cref="BlockedClient"/>).</summary>
internal sealed record OnceWaiter(byte[] Token, ulong Sum, int Slot, int Version)
{
    public OnceWaiter(in OnceRequest request)
        : this(request.Token.ToArray(), request.Sum.Value, request.Slot, request.Version)
    {
    }

    public OnceRequest Request => new(Token, Sum, Slot, Version);
}
