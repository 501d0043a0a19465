namespace Redis.Server.Tests.Simulation;

/// <summary>
/// Every request is served and every connection stays open, apart from the <see cref="Exemptions"/>. A timeout or a
/// closed connection during a fault is only <see cref="RunHistory.Lateness"/>.
/// </summary>
internal static class ServiceChecker
{
    public static void Check(RunHistory history)
    {
        foreach (Operation operation in history.Operations.Where(one => one.Reply is { Kind: '-' }))
            CheckError(operation, history);

        foreach (ClientHistory client in history.Clients.Where(one => one is { End: not null, Proxy: null }))
            CheckEnd(client, history);

        foreach (ClientHistory client in history.Clients.Where(one => one is { End: not null, Proxy: not null }))
            ProxyChecker.CheckEnd(client, history);
    }

    /// <summary>A request that is refused or overdue must not be at a node of a healthy majority.</summary>
    public static void CheckUnserved(Operation operation, RunHistory history, TimeSpan from, TimeSpan to)
    {
        if (!(Exemptions.OutsideHealthyMajority(operation) || Exemptions.QuestionToSilentMember(operation, history)
            || Exemptions.NeedsSilentGroup(operation) || Exemptions.SnapshotAtHealthyFollower(operation, history)
            || Exemptions.SlowLeader(operation)
            || (operation.Met(Condition.Waking) && Exemptions.TokenAtWakingNode(operation.Client, history))))
        {
            history.ReportLateness(operation.Client.Node, from, to,
                "not served", $"{operation} in a healthy majority ({operation.Conditions})");
        }
    }

    private static void CheckError(Operation operation, RunHistory history)
    {
        bool blamesNode =
            Replies.IsUnavailable(operation.Reply!.Raw) || operation.Got("NOCLUSTER") || operation.Got("NOTLEADER");
        if (blamesNode && operation.Client.Proxy is not null)
            ProxyChecker.CheckError(operation, history);
        else if (blamesNode)
            CheckUnserved(operation, history, operation.Sent.Time, operation.EndedAt);

        if (operation.Got("BUSY ") && !operation.MetBusyNode)
            Fail("not served", "although no script has made its node busy");

        if (operation.Got("OOM command") && !(Exemptions.LoweredMaxMemory(operation, history)
            || Exemptions.MajorityLacksMemory(operation, history) || Exemptions.WastefulRequest(operation, history)))
        {
            Fail("not served", "although a majority has the memory");
        }

        if (operation.Got("MOVED") && !history.Features.HasFlag(Features.Groups))
            Fail("redirected", "although its node forwards requests");

        if ((operation.Got("READONLY") && !history.Features.HasFlag(Features.ReplicaOf))
            || (operation.Got("CROSSSLOT") && !history.Features.HasFlag(Features.Groups)))
        {
            Fail("needless error", "in a run without that feature");
        }

        if (operation.Client.Proxy is not null)
            return; // the rules above have left it no timeout but those of the proxy itself

        if (operation.MayBlockForever && (operation.Got("TIMEOUT") || operation.Got("CLUSTERDOWN No"))
            && !Exemptions.ErrorOfWait(operation))
        {
            Fail("needless error", "although a blocked client waits or is disconnected");
        }

        bool mustWait = operation.Got("TIMEOUT") && operation.Token is null
            && (operation.MayPop || operation.Name is "subscribe" or "psubscribe");
        if (mustWait && !Exemptions.TimeoutAtSnapshot(operation) && !Exemptions.TimeoutAtStop(operation))
            Fail("needless error", "although it waits or is disconnected");

        // A read can be repeated at the next leader, so it gives up only at its deadline.
        if (operation.Got("TIMEOUT no quorum") && !operation.Met(Condition.TimeoutDue)
            && !Exemptions.TimeoutAtSnapshot(operation))
        {
            Fail("needless error", "before its deadline");
        }

        void Fail(string rule, string why) =>
            throw new SimulationException(rule, $"{operation} {why} ({operation.Conditions})");
    }

    private static void CheckEnd(ClientHistory client, RunHistory history)
    {
        if (!(Exemptions.ClosedWithNode(client) || Exemptions.ClosedByOperator(client)
            || Exemptions.ClosedAfterTwoTimeouts(client) || Exemptions.ClosedAfterOneTimeoutAtStart(client)
            || Exemptions.ClosedBehindScript(client) || Exemptions.TokenAtWakingNode(client, history)
            || Exemptions.TokenBehindOutdatedInput(client, history)
            || Exemptions.ClosedInsteadOfError(client) || Exemptions.ClosedAfterRefusedSubscription(client)
            || Exemptions.ClosedForMissedMessages(client) || Exemptions.ClosedForOutputLimit(client, history)
            || Exemptions.ClosedForNewRole(client) || Exemptions.ClosedWithUser(client, history)
            || Exemptions.ClosedWithUnconfirmedPassword(client, history)))
        {
            history.ReportLateness(client.Node, client.EndedAt, client.EndedAt, "connection closed",
                $"n{client.Node.Id} closed {client.Name} at {client.EndedAt.TotalMilliseconds:0.000} ms, after "
                + $"{client.LastAnswered}; pending: {client.Pending} ({client.Pending?.Conditions})");
        }
    }
}
