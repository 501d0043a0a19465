using System.Globalization;
using Microsoft.Extensions.Logging;

namespace Redis.Server.Modules.Sharding;

/// <summary>
/// Compares this group's cluster time with that of a migration's target group, so that expiry times can be converted.
/// Not thread-safe: only one migration runs at a time.
/// </summary>
internal sealed class GroupClocks(Func<long> clusterTime, RaftSection options, ILogger logger)
{
    private static readonly byte[] TimeRequest = RespClient.Request("RAFT.SHARDGROUP", "TIME");

    private string? _warnedAbout;

    /// <summary>
    /// Measures the offset of the target's cluster time. <c>Failure</c> is an error reply if no leader answers.
    /// </summary>
    public async Task<(TimeShift Shift, string? Failure)> CompareAsync(ImportLink link, ShardGroup target)
    {
        long sent = clusterTime();
        ImportOutcome outcome = await link.SendAsync(target, TimeRequest, options.ForwardingTimeout)
            .ConfigureAwait(false);
        if (outcome.HasTimedOut)
            return (default, outcome.Reason);

        bool isKnown = long.TryParse(outcome.Reply?.Text, NumberStyles.None, CultureInfo.InvariantCulture,
            out long theirs);
        TimeShift shift = isKnown ? TimeShift.Measure(sent, theirs, clusterTime()) : default;

        // Warn once for a target, and again only after its clock has agreed with this group's.
        bool shouldWarn = _warnedAbout != target.Id;
        bool clocksAgree = isKnown && shift == default;
        _warnedAbout = clocksAgree ? null : target.Id;
        if (shouldWarn && !isKnown)
        {
            logger.LogWarning("Shard group {Group} does not report its cluster time (it refuses "
                + "RAFT.SHARDGROUP TIME): expiry times are copied unchanged", target.Id);
        }
        else if (shouldWarn && shift != default)
        {
            logger.LogWarning("The cluster time of shard group {Group} differs by {Milliseconds} ms: expiry times of "
                + "the keys and tokens that move there are shifted by as much", target.Id, shift.Milliseconds);
        }

        return (shift, null);
    }
}
