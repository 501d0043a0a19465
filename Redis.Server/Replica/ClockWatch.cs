using Microsoft.Extensions.Logging;
using Raft.Core;
using Raft.Storage;

namespace Redis.Server;

/// <summary>
/// A leader whose clock differs from the majority's logs it, and hands over to a node whose clock is right. Until then
/// it stamps entries with the majority's time, so that no key expires early.
/// </summary>
internal sealed class ClockWatch(Consensus consensus, PeerClocks clocks, ILogger logger)
{
    /// <summary>How many checks there are between two attempts to hand over.</summary>
    private const int Patience = 10;

    private int _wrong;

    /// <summary>To be called about every second.</summary>
    public void Look()
    {
        bool isWrong = consensus.State.Role == RaftRole.Leader && clocks.Correction != 0;
        _wrong = isWrong ? _wrong + 1 : 0;
        if (_wrong % Patience == 2) // not at once: after a standstill, answers that waited look wrong, too
            HandOver();
    }

    private void HandOver()
    {
        int successor = 0;
        bool begins = false;
        consensus.Step(server =>
        {
            successor = clocks.RightVoter(server.Configuration);
            begins = successor != 0 && server.TransferLeadership(successor);
        });
        double seconds = -clocks.Correction / 1000.0;
        logger.LogWarning(
            "The clock of this node is {Seconds:0.0} s {Direction} the clocks of most nodes: set it, and see whether time synchronisation runs. {Consequence}",
            Math.Abs(seconds), seconds > 0 ? "ahead of" : "behind", begins
                ? $"Node {successor} is asked to lead" : "No other node can lead now, so this one goes by their time");
    }
}
