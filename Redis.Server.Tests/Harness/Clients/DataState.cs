namespace Redis.Server.Tests.Harness;

/// <summary>What a node holds.</summary>
/// <param name="Before">The last entry that it had applied before it made the digest.</param>
/// <param name="After">The same after that.</param>
/// <param name="Members">How many nodes the cluster has.</param>
/// <param name="Digest">That of all keys, values and expiry times.</param>
internal sealed record DataState(long Before, long After, long Members, string Digest);
