using System.Buffers.Binary;
using System.Security.Cryptography;
using Microsoft.Extensions.Logging;

namespace Raft.Storage.Node;

/// <summary>
/// Computes the digest of a node's state. A separate thread hashes the output of the callback from
/// <see cref="IStateMachine{TResult}.CaptureDigest"/>.
/// </summary>
/// <param name="machine">The program's state machine.</param>
/// <param name="getBlockedReason">
/// Returns null if a digest can be taken now. Otherwise returns the reason why the state does not currently match the
/// last applied entry.
/// </param>
/// <param name="options">The node's settings.</param>
/// <param name="logger">Reports a digest that has failed.</param>
internal sealed class StateMachineDigests<TResult>(
    IStateMachine<TResult> machine, Func<string?> getBlockedReason, RaftNodeOptions options, ILogger logger)
    : IDigestSource
{
    public bool IsSupportedByAll => true;

    public TimeSpan Interval => options.DigestInterval;

    // It never equals the version of a program's own digest, and changes with the build even if that one does not.
    private long AdvisoryVersion => ~machine.DigestVersion + IStateMachine<TResult>.BuildOf(machine.GetType());

    /// <summary>Returns the first 128 bits of the SHA-256 of the callback's output.</summary>
    public static UInt128 Hash(Action<Stream> write)
    {
        using SHA256 hash = SHA256.Create();
        using (CryptoStream hashed = new(Stream.Null, hash, CryptoStreamMode.Write))
            write(hashed);

        return BinaryPrimitives.ReadUInt128LittleEndian(hash.Hash);
    }

    /// <summary>
    /// Captures the state now, and calls <paramref name="done"/> with its digest from another thread. Passes null,
    /// possibly before returning, if no digest could be computed.
    /// </summary>
    public void Compute(Action<ComputedDigest?> done)
    {
        long began = Platform.Timestamp;
        Action<Stream>? write = null;
        long version = 0;
        bool isAdvisory = false;
        Try(() =>
        {
            if (getBlockedReason() is not null)
                return;

            Action<Stream>? captured = machine.CaptureDigest();
            isAdvisory = captured is null;

            // Only digests of the same version are compared. A test cluster salts it by the type of the state.
            version = (isAdvisory ? AdvisoryVersion : machine.DigestVersion) ^ options.DigestSalt;

            // Assigned last, so that it stays null if the state machine throws above.
            write = captured ?? CaptureAdvisory();
        });
        if (write is null)
        {
            done(null);
            return;
        }

        _ = Platform.RunLong(() =>
        {
            ComputedDigest? digest = null;
            Try(() => digest = new(version, Hash(write), Platform.ElapsedSince(began)) { IsAdvisory = isAdvisory });
            done(digest);
        });
    }

    private Action<Stream>? CaptureAdvisory() =>
        Interval > TimeSpan.Zero ? (machine as INodeBound<TResult>)?.CaptureAdvisoryDigest() : null;

    /// <summary>
    /// Runs an action and logs its exception. Computing a digest changes no state, so a failure need not stop the node.
    /// </summary>
    private void Try(Action action)
    {
        try
        {
            action();
        }
        catch (Exception exception)
        {
            logger.LogWarning(exception, "The state machine's digest failed, so this node is not compared");
        }
    }
}
