namespace Redis.Server.Tests.Harness;

/// <summary>A summary of a node's data.</summary>
/// <param name="Before">The last applied index before the digest was computed.</param>
/// <param name="After">The last applied index afterwards.</param>
/// <param name="Members">The number of nodes in the cluster.</param>
/// <param name="Digest">The digest of all keys, values and expiry times.</param>
internal sealed record DataState(long Before, long After, long Members, string Digest);
