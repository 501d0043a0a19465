namespace Redis.Server.Tests.Simulation;

/// <summary>
/// To a client behind a proxy, the failure of a node is only a pause. So it gets none of the errors and closes that
/// <see cref="ServiceChecker"/> excuses by the state of a client's node.
/// </summary>
internal static class ProxyChecker
{
    /// <summary>How long a call may take while its proxy reaches a healthy majority.</summary>
    public static readonly TimeSpan LongestPause = TimeSpan.FromSeconds(3);

    /// <summary>Judges an error that blames a node, or the proxy's link to it.</summary>
    public static void CheckError(Operation call, RunHistory history)
    {
        if (!(Exemptions.ProxyGaveUp(call.Client, call.EndedAt) || Exemptions.NoTokenAtMove(call, history)
            || Exemptions.OvertakenReadAtMove(call, history)
            || Exemptions.RefusalOfResentWrite(call, history) || Exemptions.FullDisksBehindProxy(call, history)
            || Exemptions.LastWordOfProxy(call) || Exemptions.QuestionToSilentMember(call, history)
            || Exemptions.UnknownEndOfStream(call, history) || Exemptions.RefusalLostAtMove(call, history)))
        {
            throw new SimulationException("not served", $"{call} behind a proxy ({call.Conditions})");
        }
    }

    public static void CheckEnd(ClientHistory client, RunHistory history)
    {
        if (!(Exemptions.ProxyGaveUp(client, client.EndedAt) || Exemptions.MessagesForgottenAtMove(client, history)
            || Exemptions.ClosedWithUser(client, history) || Exemptions.OldPasswordAtMove(client, history)
            || Exemptions.SettingLostAtMove(client) || Exemptions.OutputLimitBehindProxy(client, history)))
        {
            throw new SimulationException("connection closed",
                $"the proxy closed {client.Name} at {client.EndedAt.TotalMilliseconds:0.000} ms, after "
                + $"{client.LastAnswered}; pending: {client.Pending}");
        }
    }

    /// <summary>Call it several times a second for each open connection.</summary>
    public static void CheckPause(ClientHistory client, RunHistory history, TimeSpan now)
    {
        if (client.Pending is not { MayBlockForever: false } call || client.IsReadingPaused
            || client.Node.Past.Was(Condition.NoUsableNode, now, now))
        {
            client.ProgressAt = now;
        }
        else if (now - client.ProgressAt > LongestPause && now - call.Sent.Time > LongestPause)
        {
            history.ReportLateness(client.Node, now - LongestPause, now,
                "long pause", $"{call} at {now.TotalMilliseconds:0} ms ({call.Conditions})");
        }
    }

    /// <summary>Once all its clients have left, a proxy holds nothing for them.</summary>
    public static void CheckIdle(SimulatedProxy proxy)
    {
        if (proxy.Core is not { OpenClients: 0, Dials.Count: 0 })
        {
            throw new SimulationException("leak",
                $"an idle proxy has {proxy.Core.OpenClients} clients and {proxy.Core.Dials.Count} dials");
        }
    }

    /// <summary>The proxy releases each token that it has sent once, also if its client has left since.</summary>
    public static void CheckReleased(Operation write)
    {
        if (write is { Reply.Kind: not '-', WasMoved: false } && !Exemptions.NoLoginForRelease(write))
            throw new SimulationException("leak", $"the proxy has not released the token of {write}");
    }
}
