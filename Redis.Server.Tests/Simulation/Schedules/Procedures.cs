namespace Redis.Server.Tests.Simulation;

/// <summary>
/// The manual's procedures of several commands. An operator follows one at a time, whatever fails meanwhile, and
/// repeats each command until it has worked. Once faults have ended, every procedure must come to its end.
/// </summary>
/// <remarks>A procedure is an iterator that yields the conditions for which it waits.</remarks>
internal sealed class Procedures(SimulatedCluster cluster, RunHistory history, Operators operators, Faults faults)
{
    public const string Init = "RAFT.CLUSTER INIT";

    private static readonly TimeSpan PollInterval = TimeSpan.FromMilliseconds(20);
    private static readonly TimeSpan JoinTimeout = TimeSpan.FromSeconds(8);

    private readonly Queue<(string Name, IEnumerator<Func<bool>> Steps)> _queue = [];
    private readonly List<SimulatedClient> _joining = [];
    private string _lastCommand = "";
    private int _moves;

    /// <summary>The procedure in progress and its last command; null if there is none.</summary>
    public string? Current => _queue.Count > 0 ? $"{_queue.Peek().Name} ({_lastCommand})" : null;

    /// <summary>Starts all nodes, and lets time pass until they are a cluster.</summary>
    public void Form()
    {
        if (cluster.Settings.Formation == Formation.ByHand)
        {
            cluster[1].Start();
            cluster.RunFor(PollInterval);
            using SimulatedClient client = operators.LogIn(cluster[1]);
            client.Call(Init);
            cluster.Scheduler.After(PollInterval, null, JoinNewNodes);
        }

        cluster.Form();
    }

    /// <summary>Queues the step <c>procedure NAME NODE</c>. The node is chosen when the procedure begins.</summary>
    public void Add(string name, string node)
    {
        _queue.Enqueue((name, (name == "rotate" ? RotatePasswords() : ChangeMember(name, node)).GetEnumerator()));
        if (_queue.Count == 1)
            Continue(static () => true);
    }

    private void Continue(Func<bool> isDue)
    {
        while (isDue())
        {
            while (!_queue.Peek().Steps.MoveNext())
            {
                _queue.Dequeue().Steps.Dispose();
                if (_queue.Count == 0)
                    return;
            }

            isDue = _queue.Peek().Steps.Current;
        }

        cluster.Scheduler.After(PollInterval, null, () => Continue(isDue));
    }

    private void JoinNewNodes()
    {
        _joining.FindAll(client => client.Node.IsLoaded).ForEach(client => client.Dispose());
        foreach (SimulatedNode node in cluster.Members.Where(node => node.IsUninitialized))
        {
            IEnumerable<string> others = cluster.Members.Except([node]).Select(other => other.Address);

            // A JOIN ends with its connection.
            _joining.Add(operators.Send(node, $"RAFT.CLUSTER JOIN {string.Join(' ', others)}", JoinTimeout));
        }

        cluster.Scheduler.After(Operators.MaxWait, null, JoinNewNodes);
    }

    /// <summary>Adds the new password, uses it, and removes the old one.</summary>
    private IEnumerable<Func<bool>> RotatePasswords()
    {
        bool hasNodeUser = history.Features.HasFlag(Features.NodeUser);
        (string user, string password) =
            hasNodeUser ? (Swarm.NodeUser, $"{Swarm.NodeUser}-{Swarm.NewPassword}") : ("default", Swarm.NewPassword);
        yield return Repeat($"ACL SETUSER {user} >{password}");

        string change = $"CONFIG SET raft.cluster-password {password}";
        cluster.Options = hasNodeUser ? Swarm.NodeUserOptions(password) : $"--raft.cluster-password {password}";
        if (history.Features.HasFlag(Features.Password))
        {
            cluster.Options += $" --requirepass {Swarm.NewPassword}";
            change += hasNodeUser ? $" requirepass {Swarm.NewPassword}" : "";
            history.Login = $"AUTH default {Swarm.NewPassword}";
            history.LoginChangedAt = cluster.Now;
        }

        foreach (SimulatedNode node in cluster.Members.ToArray())
        {
            Func<bool> isChanged = Repeat(change, at: node), isLate = Wait(JoinTimeout);
            bool IsStuck() => isLate() && !faults.IsAnyActive && Exemptions.RestartForNewPassword(node, cluster.Now);
            yield return () => isChanged() || IsStuck();
            if (isChanged())
                continue;

            faults.IsChangingMembers = true;
            history.Crashes.Add((node, cluster.Now));
            node.Restart();
            yield return isChanged;
            faults.IsChangingMembers = false;
        }

        yield return Repeat($"ACL SETUSER {user} resetpass >{password}");
    }

    private IEnumerable<Func<bool>> ChangeMember(string name, string word)
    {
        // The cluster survives the loss of a machine only if the previous change has reached all nodes.
        yield return () => history.Configuration.Members.Count == cluster.Members.Count()
            && cluster.Members.All(node => node.Voters == cluster.Members.Count());

        if (cluster.Members.Count() < 3)
            yield break;

        SimulatedNode node = faults.NodeOf(word);
        cluster.Trace($"the procedure {name} begins for n{node.Id}");
        faults.IsChangingMembers = true;
        IEnumerable<Func<bool>> steps = name switch
        {
            "demote" => DemoteAndPromote(node.MemberId),
            "replace" => ReplaceByLearner(node.MemberId),
            "move" => Move(node),
            "lose-disk" or "lose-machine" => ReplaceLost(node, keepsAddress: name == "lose-disk"),
            _ => throw new FormatException($"Not a procedure: {name}"),
        };
        foreach (Func<bool> step in steps)
            yield return step;

        faults.IsChangingMembers = false;
    }

    private IEnumerable<Func<bool>> DemoteAndPromote(int id)
    {
        yield return Repeat($"RAFT.NODE ROLE {id} LEARNER", () => Find(id) is not { IsVoter: true });
        yield return Wait(Operators.MaxWait);
        yield return Repeat($"RAFT.NODE ROLE {id} VOTER", () => Find(id) is not { IsVoter: false });
    }

    private IEnumerable<Func<bool>> ReplaceByLearner(int id)
    {
        string address = new SimulatedNode(cluster, cluster.Nodes.Count + 1).Address;
        Raft.Core.Member? Learner() => history.Configuration.Members.FirstOrDefault(one => one.Address == address);
        yield return Repeat($"RAFT.NODE ADD 0 {address} LEARNER", () => Learner() is not null);

        cluster.AddNode().Start();
        yield return Repeat($"RAFT.NODE REPLACE {id} {Learner()!.Id}", () => Find(id) is null);
    }

    private IEnumerable<Func<bool>> Move(SimulatedNode node)
    {
        int id = node.MemberId;
        history.Crashes.Add((node, cluster.Now));
        node.Crash();
        node.Host = $"10.0.{++_moves}.{node.Id}";
        node.Start();
        bool HasMoved() => Find(id) is not { } member || member.Address == node.Address;
        yield return cluster.Random.Next(2) == 0 ? HasMoved : Repeat($"RAFT.NODE MOVE {id} {node.Address}", HasMoved);
    }

    /// <summary>The operator removes the lost member first, or only if the leader has not done so in time.</summary>
    private IEnumerable<Func<bool>> ReplaceLost(SimulatedNode lost, bool keepsAddress)
    {
        int id = lost.MemberId;
        Func<bool> remove = Repeat($"RAFT.NODE REMOVE {id}", () => Find(id) is null);
        history.Crashes.Add((lost, cluster.Now));
        lost.Destroy();
        yield return cluster.Random.Next(3) == 0 ? remove : Wait(cluster.RandomTime(2 * Operators.MaxWait));

        SimulatedNode successor = cluster.AddNode();
        if (keepsAddress)
            (successor.Host, successor.Name) = (lost.Host, lost.Name);

        successor.Start();
        yield return () => successor.IsRemoved || Find(successor.MemberId) is { IsVoter: true };
        yield return Wait(cluster.RandomTime(4 * Operators.MaxWait));
        yield return remove;
    }

    private Raft.Core.Member? Find(int id) => history.Configuration.Find(id);

    private Func<bool> Wait(TimeSpan time)
    {
        TimeSpan end = cluster.Now + time;
        return () => cluster.Now >= end;
    }

    /// <summary>Repeats a command, by default at the leader and until it is answered with OK.</summary>
    private Func<bool> Repeat(string line, Func<bool>? until = null, SimulatedNode? at = null)
    {
        (bool hasSucceeded, TimeSpan nextAt) = (false, TimeSpan.Zero);
        return () =>
        {
            if (until?.Invoke() ?? (hasSucceeded || at is { IsRemoved: true }))
                return true;

            // A stalled node could run a command long after the operator has gone on. A node's own setting cannot
            // wait for the end of a fatal entry, because the node may need it to catch up.
            if (cluster.Now >= nextAt && (at ?? cluster.CurrentLeader) is { } node
                && (faults.IsStuck ? at is not null : !faults.IsStalled(node)))
            {
                (_lastCommand, nextAt) = (line, cluster.Now + Operators.MaxWait);
                operators.Send(node, line, () => hasSucceeded = true);
            }

            return false;
        };
    }
}
