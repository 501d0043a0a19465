using System.Collections.Immutable;
using Redis.Server.Engine.Formats;

namespace Redis.Server.Tests.Simulation;

/// <summary>
/// One seed of the model of users. An administrator grants and revokes, while clients with old and new passwords use
/// all nodes, through one fault after another. The line of the user "cat" is also edited and removed, and single nodes
/// get old, missing and new files.
/// </summary>
internal sealed class AccessRun : IDisposable
{
    private const int Episodes = 6;
    private const int MaxClients = 30;

    private static readonly string[] Names = ["ann", "ann", "bob", "cat", "cat", "default"];

    private readonly Random _random;
    private readonly SimulatedCluster _cluster;
    private readonly UserModel _model = new();
    private readonly List<ModelClient> _clients = [];

    // By the member that a write adds: the check that it was allowed to.
    private readonly Dictionary<string, Action> _writes = [];
    private readonly bool _nodesAreAnn;
    private SimulatedNode[] _faulty = [];
    private (byte[] File, ImmutableSortedDictionary<string, ModelUser> Users)? _backup;

    private AccessRun(int seed, Action<string>? trace)
    {
        _random = new Random(seed);
        _nodesAreAnn = _random.Next(3) == 0;
        string options = $"--user admin on >admin ~* &* +@all --raft.follower-proxy {Pick("yes", "yes", "yes", "no")} "
            + $"--raft.cluster-user {(_nodesAreAnn ? "ann" : "nodes")} --raft.cluster-password p0";
        _cluster = new SimulatedCluster(new ClusterSettings { Seed = seed, Options = options, Trace = trace })
        {
            VersionLimit = Pick(GroupVersion.Newest, GroupVersion.Newest, GroupVersion.Newest,
                GroupVersion.Newest - 1, GroupVersion.Newest - 1),
            Options = OptionsOf(UserModel.Configured),
        };
        _cluster.Trace($"group version {_cluster.VersionLimit}, {options}");
    }

    /// <returns>How many accesses and refusals were checked.</returns>
    /// <exception cref="SimulationException">A rule is broken.</exception>
    public static (int Served, int Refused) Run(int seed, Action<string>? trace = null)
    {
        using AccessRun run = new(seed, trace);
        run._cluster.ComparesStatesAtEnd = false;
        run._cluster.Form();
        for (int i = 0; i < Episodes; i++)
            run.RunEpisode();

        run._cluster.ComparesStatesAtEnd = true;
        return (run._clients.Sum(client => client.Served), run._clients.Sum(client => client.Refused));
    }

    /// <summary>Runs seeds until the soak is over. With a duration of zero, it traces one seed.</summary>
    public static bool Soak(int firstSeed, SoakLength length, TextWriter output)
    {
        long began = TimeProvider.System.GetTimestamp();
        (int seed, int failures) = (firstSeed, 0);
        do
        {
            try
            {
                Action<string>? trace = length.IsTrace ? output.WriteLine : null;
                Run(seed, trace);
                NodeLoginRun.Run(seed, trace);
            }
            catch (SimulationException failure)
            {
                failures++;
                output.WriteLine($"seed {seed} FAILS: {failure.Message}");
            }

            seed++;
        }
        while (!length.IsOver(TimeProvider.System.GetElapsedTime(began), seed - firstSeed));
        output.WriteLine($"{seed - firstSeed} seeds from {firstSeed}: {failures} failed");
        return failures == 0;
    }

    public void Dispose()
    {
        _clients.ForEach(client => client.Dispose());
        _cluster.Dispose();
    }

    private static string OptionsOf(ImmutableSortedDictionary<string, ModelUser> lines) =>
        string.Join(' ', lines.Select(user => $"--user {user.Key} {user.Value.Rules}"));

    private T Pick<T>(params IReadOnlyList<T> choices) => choices[_random.Next(choices.Count)];

    private void RunEpisode()
    {
        ChangeAndUse();
        Settle();
        Action fault = Pick<Action>(
            Restart, Restart, RestartAll, Partition, Partition, Lag, Join, EditLines, EditLines,
            BackUpOrRestore, BackUpOrRestore, SwapFile, SwapFile);
        _cluster.Trace($"episode {fault.Method.Name}");
        fault();
        UseNodes();
        Settle();
    }

    private void Restart()
    {
        SimulatedNode node = Pick(_cluster.Nodes);
        BeginFault(node);
        node.Crash();
        ChangeAndUse();
        StartCutOff(node);
    }

    private void RestartAll()
    {
        BeginFault([.. _cluster.Nodes]);
        Array.ForEach(_faulty, node => node.Crash());
        foreach (SimulatedNode node in _faulty)
        {
            node.Start();
            UseNodes();
        }

        _cluster.RunUntil(() => _cluster.CurrentLeader is not null);
    }

    private void Partition()
    {
        SimulatedNode node = Pick(_cluster.Nodes);
        BeginFault(node);
        _cluster.Network.Partition(node.Id);
        _cluster.RunFor(Pick(0, 3000));
        ChangeAndUse();
        _cluster.RunFor(Pick(0, 3000));
        _cluster.Network.Heal();
    }

    private void Lag()
    {
        SimulatedNode node = Pick(_cluster.Followers);
        BeginFault(node);
        node.WithholdEntries();
        ChangeAndUse();
        _cluster.RunFor(Pick(0, 0, 11_000)); // a barrier times out after ten seconds
        node.WithholdEntries(false);
    }

    private void Join()
    {
        SimulatedNode node = _cluster.AddNode();
        BeginFault(node);
        StartCutOff(node);
        _cluster.RunUntil(() => node.Voters == _cluster.Nodes.Count);
    }

    private void EditLines()
    {
        if (!_model.Lines.TryGetValue("cat", out ModelUser? line))
            return;

        ModelUser? user = _model.Users.GetValueOrDefault("cat");
        if (user is { HasOwnPasswords: true } && _random.Next(2) == 0)
        {
            EditOneLine(user);
            return;
        }

        ModelUser edited = line with { Passwords = [$"p{_model.Newest + 1}"] };
        ModelUser next = user switch
        {
            null => edited with { IsStored = true, HasOwnPasswords = true },
            _ => user with { Passwords = edited.Passwords },
        };
        _model.Change(_model.Users.SetItem("cat", next),
            () => RestartWith(_model.Lines.SetItem("cat", edited), _cluster.Nodes));

        if (user is { IsStored: true } && _random.Next(2) == 0)
            _model.Change(_model.Users.Remove("cat"), () => RestartWith(_model.Lines.Remove("cat"), _cluster.Nodes));
    }

    /// <summary>Changes no user. The other nodes must not come to have that line.</summary>
    private void EditOneLine(ModelUser user)
    {
        SimulatedNode node = Pick(_cluster.Nodes);
        ImmutableSortedDictionary<string, ModelUser> lines = _model.Lines;
        ModelUser other = Pick(user, UserModel.Configured["cat"]);
        RestartWith(lines.SetItem("cat", other), [node]); // as after CONFIG REWRITE, or with the first file
        RestartWith(lines, [node]);
    }

    /// <summary>Changes no user either, even while the node with the wrong file leads and takes snapshots.</summary>
    private void SwapFile()
    {
        if (_cluster.VersionLimit < GroupVersion.StoredUsers)
            return;

        SimulatedNode node = Pick(_cluster.Nodes);
        ImmutableSortedDictionary<string, ModelUser> lines = _model.Lines;
        ImmutableSortedDictionary<string, ModelUser> wrong = Pick(
            UserModel.Configured, lines.Clear(), lines.SetItem("ann", new ModelUser(["unused"], [], IsOn: false)));
        RestartWith(wrong, [node]);
        (_model.Lines, _cluster.Options) = (lines, OptionsOf(lines));
        if (_cluster.Leader is var leader && leader != node)
        {
            BeginFault([.. _cluster.Nodes]);
            leader.Connect().Pipeline("AUTH admin admin", $"RAFT.TRANSFER_LEADER {node.MemberId}");
            Settle();
        }

        ChangeAndUse();
        Settle();
        RestartWith(lines, [node]);
    }

    private void RestartWith(ImmutableSortedDictionary<string, ModelUser> lines, IReadOnlyList<SimulatedNode> nodes)
    {
        _model.Lines = lines;
        _cluster.Options = OptionsOf(lines);
        foreach (SimulatedNode node in nodes)
        {
            BeginFault(node);
            node.Crash();
            StartCutOff(node);
            Settle();
        }
    }

    private void StartCutOff(SimulatedNode node)
    {
        _cluster.Network.Partition(node.Id);
        node.Start();
        UseNodes();
        _cluster.Network.Heal();
    }

    private void BackUpOrRestore()
    {
        if (_backup is not var (file, users))
        {
            Compact(_cluster.Leader);
            _backup = (_cluster.Leader.ReadSnapshot(), _model.Users);
            return;
        }

        string id = Administer("RAFT.RESTORE BEGIN REPLACE");
        Administer($"RAFT.RESTORE PIECE {id} 0 {Request.Quote(file)}");
        Administer($"RAFT.RESTORE CHECK {id}");
        _model.Change(_model.Restored(users), () =>
        {
            Administer($"RAFT.RESTORE END {id}");
            _cluster.RunFor(100); // a restore promises nothing until the nodes have applied it
        });
    }

    private void BeginFault(params SimulatedNode[] nodes)
    {
        _faulty = nodes;
        _clients.ForEach(client => client.IsInFault = IsAffected(client.Node));
    }

    private bool IsAffected(SimulatedNode node) =>
        _faulty.Contains(node) || (_faulty.Length > 0 && _cluster.CurrentLeader is null)
        || _faulty.Any(one => one.IsLeader);

    private void Settle()
    {
        _cluster.RunUntil(() => _clients.TrueForAll(client => client.IsIdle)
            && _cluster.Nodes.All(node => node.IsLoaded && node.KnowsLeader));
        _cluster.Converge();
        _cluster.RunFor(_faulty.Length > 0 ? 1000 : 20);
        BeginFault();
        _clients.ForEach(client => client.CheckSurvival());
        foreach (string member in Administer("SUNION a b").Trim('[', ']').Split(", "))
            _writes.GetValueOrDefault(member)?.Invoke();

        Administer("DEL a b");
    }

    private void ChangeAndUse()
    {
        for (int left = _random.Next(1, 4); left > 0; left--)
        {
            ChangeUser(Pick(Names));
            Administer($"PUBLISH a {_model.Acknowledged}");
            Administer($"PUBLISH b {_model.Acknowledged}");
            UseNodes();
        }

        if (_random.Next(3) == 0)
            Compact(Pick<SimulatedNode>([.. _cluster.Nodes.Except(_faulty)]));
    }

    /// <summary>Only a faulty node may come to need the snapshot, because loading it disconnects subscribers.</summary>
    private void Compact(SimulatedNode node)
    {
        _cluster.RunFor(50);
        node.Compact();
    }

    private void ChangeUser(string name)
    {
        string password = $"p{_model.Newest + 1}";
        if (!_model.Users.TryGetValue(name, out ModelUser? user))
        {
            Set(new ModelUser([password], UserModel.Grants), next => next.Rules);
            return;
        }

        // The server refuses a change that would lock the nodes out.
        bool isOfNodes = _nodesAreAnn && name == "ann";
        switch (_random.Next(name == "cat" ? 30 : 10)) // its passwords should mostly be left to its line
        {
            case 0 when name == "default":
                Set(user with { Passwords = [] }, next => next.PasswordRules);
                break;
            case 0 when !isOfNodes:
                _model.Change(_model.Users.Remove(name), () => Administer($"ACL DELUSER {name}"));
                break;
            case 1 when !isOfNodes:
                Set(user with { IsOn = !user.IsOn }, next => next.IsOn ? "on" : "off");
                break;
            case 2:
                Set(user with { Passwords = user.Passwords.Add(password) }, _ => $">{password}");
                break;
            case 3 or 4 or 5:
                bool hasFirst = isOfNodes || _random.Next(4) == 0;
                Set(user with { Passwords = hasFirst ? ["p0", password] : [password] }, next => next.PasswordRules);
                break;
            default:
                Set(user with { Grants = [.. UserModel.Grants.Where(_ => _random.Next(3) > 0)] },
                    next => next.PermissionRules);
                break;
        }

        void Set(ModelUser next, Func<ModelUser, string> rules)
        {
            string request = $"ACL SETUSER {name} {rules(next)}";
            bool setsPasswords = request.Contains('>') || request.Contains("nopass", StringComparison.Ordinal);
            ModelUser stored = next with { IsStored = true, HasOwnPasswords = next.HasOwnPasswords || setsPasswords };
            _model.Change(_model.Users.SetItem(name, stored), () => Administer(request));
        }
    }

    private string Administer(string request)
    {
        _cluster.RunUntil(() => _cluster.CurrentLeader is { } leader && !_faulty.Contains(leader));
        using SimulatedClient admin = _cluster.Leader.Connect();
        string reply = admin.Pipeline("AUTH admin admin", request)[1];
        return reply.StartsWith('-') ? throw new SimulationException("administrator refused", reply) : reply;
    }

    private void UseNodes()
    {
        for (int i = 0; i < 6; i++)
        {
            ModelClient client = Connect(Pick<SimulatedNode>([.. _cluster.Nodes, .. _faulty, .. _faulty]));
            if (_random.Next(3) > 0)
                Use(client);

            Use(Pick<ModelClient>([.. _clients.TakeLast(MaxClients)]));
            _cluster.RunFor(Pick(0, 1, 20));
        }
    }

    private ModelClient Connect(SimulatedNode node)
    {
        string name = Pick(Names);
        int version = Pick(0, _random.Next(_model.Newest + 1), _model.Newest, _model.Newest);
        ImmutableList<string> passwords = _model.History(name, version).First()?.Passwords ?? ["wrong"];
        string password = passwords.IsEmpty ? Pick("", "", "any") : Pick<string>(passwords);

        bool logsInAgain = password.Length > 0 && _random.Next(3) == 0;
        ModelClient? first = logsInAgain ? _clients.FindLast(one => one.Node == node && one.MayLogInAgain) : null;
        _clients.Add(new(_model, node, name, password, _random.Next(3) == 0, first) { IsInFault = IsAffected(node) });
        if (_clients.Count > MaxClients)
            _clients[^(MaxClients + 1)].Dispose();

        return _clients[^1];
    }

    private void Use(ModelClient client)
    {
        if (!client.CanSend)
            return;

        string key = Pick("a", "b");
        string member = $"w{_writes.Count}";
        switch (_random.Next(5))
        {
            case 0:
                client.Subscribe(key);
                break;
            case 1 or 2:
                client.Use(["+scard", $"~{key}"], $"SCARD {key}");
                break;
            default:
                string write = $"SADD {key} {member}";
                string script = $"EVAL \"return redis.call('SADD', '{key}', '{member}')\" 0";
                string requests = Pick(write, write, script, $"MULTI;{write};EXEC");
                _writes[member] = client.Use(["+sadd", $"~{key}"], requests.Split(';'));
                break;
        }
    }
}
