using FsCheck;
using FsCheck.Fluent;
using NUnit.Framework;
using Raft.Core.Tests.Harness;
using Redis.Server.Engine.Store;
using Redis.Server.Engine.Values;
using Redis.Server.Tests.Simulation;

namespace Redis.Server.Tests.Frontend.Security;

/// <summary>
/// An acknowledged change of any dimension of a user's permissions decides every form of request, also at a node that
/// has not applied it. A refused request changes nothing.
/// </summary>
[Category(ScheduleProperty.Category)]
public sealed class PermissionProperties
{
    private const string Script = "\"return redis.call(unpack(ARGV))\"";
    private const string Everything = "on ~* &* +@all";

    private static readonly Gen<Round> Rounds =
        from change in Gen.Elements(PermissionModel.Changes)
        from form in Gen.Elements(Enum.GetValues<Form>())
        from node in Gen.Choose(1, 2)
        from lags in Gen.Elements(true, true, false)
        from pick in Gen.Choose(0, 999)
        select new Round(change, form, node, lags, pick);

    private enum Form
    {
        Plain,
        Prefix,
        Pipeline,
        Token,
        RetriedToken,
        Transaction,
        TransactionWithToken,
        QueuedBeforeChange,
        Script,
        ScriptWithToken,
        ScriptInTransaction,
        ScriptQueuedBeforeChange,
        Function,
        Blocked,
        Subscribed,
        AfterSnapshot,
        Login,
    }

    [Test]
    [LongInGate(DefaultCases = 1)]
    public void EveryRequest_MeetsTheCurrentPermissions([Values("ann", "default")] string user) => Check(user, 2);

    [Test]
    [Category("Long")]
    public void TheSame_InMoreCases([Values("ann", "default")] string user) => Check(user, TestScale.Of(5));

    /// <summary>These are queued as internal commands, for which nobody has or needs a permission.</summary>
    [Test]
    public void AQueuedChangeOfUsers_NeedsThePermissionOfItsAclCommand(
        [Values("SETUSER other off", "DELUSER other")] string change, [Values] bool isRevoked)
    {
        using SimulatedCluster cluster = SimulatedCluster.Start();
        using SimulatedClient admin = cluster[1].Connect(), client = cluster[1].Connect();
        string permission = $"acl|{change.Split(' ')[0]}";
        admin.Pipeline("ACL SETUSER other on", $"ACL SETUSER ann >pw {Everything}");
        client.Pipeline("AUTH ann pw", "MULTI", $"ACL {change}");

        admin.Call($"ACL SETUSER ann {(isRevoked ? $"-{permission}" : $"-@all +exec +{permission}")}");

        Assert.That((client.Call("EXEC").Contains("NOPERM", StringComparison.Ordinal),
            admin.Call("ACL LIST").Contains("user other on", StringComparison.Ordinal)),
            Is.EqualTo((isRevoked, isRevoked)));
    }

    private static void Check(string user, int count) =>
        Prop.ForAll(Arb.From(Rounds.ArrayOf(120), ScheduleProperty.Shorten), rounds =>
        {
            using Run run = new(user);
            Array.ForEach(rounds, run.Play);
        }).Check(TestDefaults.Properties.WithMaxTest(count).WithQuietOnSuccess(true));

    /// <param name="Change">Is acknowledged before the request.</param>
    /// <param name="Form">Of the request.</param>
    /// <param name="Node">The client's. The first one leads.</param>
    /// <param name="Lags">Whether that node applies the change only after it has got the request.</param>
    /// <param name="Pick">Selects a command, if possible one that the change concerns.</param>
    private sealed record Round(string Change, Form Form, int Node, bool Lags, int Pick);

    private sealed class Run : IDisposable
    {
        // The nodes' own account forms and repairs the cluster, so its local commands wait for no other node.
        private readonly SimulatedCluster _cluster = SimulatedCluster.Start(
            new ClusterSettings { Options = "--raft.cluster-user nodes --raft.cluster-password pw" });

        private readonly LocalExecutor _expected = new();
        private readonly string _user;
        private readonly SimulatedClient _admin;
        private PermissionModel _rights = new();
        private int _counter;

        public Run(string user)
        {
            (_user, _admin) = (user, _cluster[3].Connect());
            _admin.Pipeline($"ACL SETUSER admin >pw {Everything}", $"ACL SETUSER ann >pw {Everything}", "AUTH admin pw",
                "FUNCTION LOAD \"#!lua name=l\\nredis.register_function('f', "
                + "function(_, args) return redis.call(unpack(args)) end)\"");
        }

        public void Play(Round round)
        {
            (PermissionModel before, PermissionModel after) = (_rights, _rights = _rights.After(round.Change));
            using SimulatedClient client = LogIn(round.Node);
            if (round.Form == Form.Blocked)
                Block(round, client, before);
            else if (round.Form == Form.Subscribed)
                Subscribe(round, client, before);
            else if (round.Form == Form.Login && _user != "default")
                LockOut(round, client);
            else
                Request(round, client, before, after);

            _cluster.Converge();
            Assert.That(Digest.Of(_cluster[1].Server.Context.Databases[0]), Is.EqualTo(Digest.Of(_expected.Keyspace)),
                $"the keys after {round}");
        }

        public void Dispose()
        {
            _cluster.Dispose();
            _expected.Dispose();
        }

        private static bool IsDenial(string reply) => reply.Contains("NOPERM", StringComparison.Ordinal)
            || reply.Contains("ACL failure", StringComparison.Ordinal)
            || reply.Contains("insufficient ACL", StringComparison.Ordinal);

        private static string[] Wrap(Form form, string line, string token) => form switch
        {
            Form.Prefix => [$"RAFT {line}"],
            Form.Token or Form.RetriedToken => [$"{token} {line}"],
            Form.Transaction or Form.QueuedBeforeChange => ["MULTI", line, "EXEC"],
            Form.TransactionWithToken => ["MULTI", token, line, "EXEC"],
            Form.Script => [$"EVAL {Script} 0 {line}"],
            Form.ScriptWithToken => [$"{token} EVAL {Script} 0 {line}"],
            Form.ScriptInTransaction or Form.ScriptQueuedBeforeChange => ["MULTI", $"EVAL {Script} 0 {line}", "EXEC"],
            Form.Function => [$"FCALL f 0 {line}"],
            _ => [line],
        };

        private void Request(Round round, SimulatedClient client, PermissionModel before, PermissionModel after)
        {
            bool isScript = round.Form is >= Form.Script and <= Form.Function;
            GuardedCall[] possible = [.. GuardedCall.All.Where(call => isScript
                ? call.RunsInScripts : call.HasStorableReply || round.Form != Form.TransactionWithToken)];

            // What SORT may read is checked while it runs, so its refusal is the reply that its token keeps.
            if (round.Form == Form.RetriedToken)
                possible = Array.FindAll(possible, call => call.Name != "sort");

            GuardedCall[] concerned = [.. possible.Where(call => Allows(before, call) != Allows(after, call))];
            GuardedCall call = concerned.Length > 0
                ? concerned[round.Pick % concerned.Length] : possible[round.Pick % possible.Length];
            GuardedCall[] calls = round.Form != Form.Pipeline ? [call]
                : [new("APPEND a1 #", "W:a1"), call, new("APPEND b1 #", "W:b1")];
            string[] lines = [.. calls.Select(one => one.Line.Replace("#", $"{++_counter}", StringComparison.Ordinal))];
            string[][] forms = [.. lines.Select(line => Wrap(round.Form, line, $"RAFT.ONCE t{_counter}"))];
            (bool hasRun, bool wasQueued) = (false, true);
            if (round.Form == Form.RetriedToken)
            {
                Expect(round, lines[0], client.Pipeline(forms[0]), hasRun = Allows(before, call), hasEffect: true);
            }
            else if (round.Form is Form.QueuedBeforeChange or Form.ScriptQueuedBeforeChange)
            {
                // What a command touches beyond its arguments is checked only when it runs.
                wasQueued = !IsDenial(client.Pipeline(forms[0][..^1])[^1]);
                Assert.That(wasQueued, Is.EqualTo(before.Allows(isScript ? new GuardedCall("EVAL")
                    : call with { Keys = call.Keys.Replace("R:*", "", StringComparison.Ordinal) })), $"{round}");
                forms[0] = ["EXEC"];
            }

            Change(round, () => client.Send(forms.SelectMany(form => form)));
            for (int i = 0; i < calls.Length; i++)
            {
                string[] replies = [.. forms[i].Select(_ => client.Read())];
                if (wasQueued)
                    Expect(round, lines[i], replies, Allows(after, calls[i]), hasEffect: !hasRun);
                else
                    Assert.That(replies[0], Does.StartWith("-EXECABORT"), $"{round}");
            }

            bool Allows(PermissionModel rights, GuardedCall one) =>
                rights.Allows(one) && (!isScript || rights.Allows(new GuardedCall("EVAL")));
        }

        /// <summary>A client that has lost its permission gets an error in place of the element.</summary>
        private void Block(Round round, SimulatedClient client, PermissionModel before)
        {
            (GuardedCall pop, string served) = round.Pick % 2 == 0
                ? (new GuardedCall("BLPOP b6 0", "RW:b6"), "[b6, job]")
                : (new GuardedCall("BLMOVE b6 a6 LEFT LEFT 0", "RW:b6 W:a6"), "job");
            client.Send(pop.Line);
            _cluster.RunFor(10);
            Change(round, () => _admin.Call("RPUSH b6 job"));
            bool isAllowed = before.Allows(pop) && _rights.Allows(pop);
            Assert.That(client.Read(), isAllowed ? Is.EqualTo(served) : Does.StartWith("-NOPERM"), $"{round}");
            Assert.That(_admin.Call("DEL b6"), Is.EqualTo(isAllowed ? "0" : "1"), $"{round}");
            _admin.Call("DEL a6");
        }

        private void Subscribe(Round round, SimulatedClient client, PermissionModel before)
        {
            string channel = round.Pick % 2 == 0 ? "a7" : "b7";
            GuardedCall call = new($"SUBSCRIBE {channel}", Channel: channel);
            Expect(round, call.Line, client.Pipeline(call.Line), before.Allows(call), hasEffect: false);
            using SimulatedClient late = LogIn(round.Node);
            Change(round, () => late.Send(call.Line));
            Expect(round, call.Line, [late.Read()], _rights.Allows(call), hasEffect: false);
            _admin.Call($"PUBLISH {channel} m");
            _cluster.RunFor(50); // the other follower hears of a follower's commit after two delays
            bool stays = _rights.KeepsSubscriber(call);
            Assert.That((client.IsClosed, client.Available),
                Is.EqualTo(before.Allows(call) ? (!stays, stays ? 1 : 0) : (false, 0)), $"{round}");
        }

        /// <summary>Only deleting the user ends its connections. Afterwards it is created again.</summary>
        private void LockOut(Round round, SimulatedClient client)
        {
            string change = ((string[])["SETUSER ann off", "SETUSER ann <pw >other", "DELUSER ann"])[round.Pick % 3];
            bool deletes = change[0] == 'D';
            using SimulatedClient late = _cluster[round.Node].Connect();
            Change(round, () =>
            {
                late.Send(round.Pick % 2 == 0 ? "AUTH ann pw" : "HELLO 2 AUTH ann pw");
                client.Send(deletes ? "APPEND a1 lost" : "PING");
            }, $"ACL {change}");
            Assert.That(late.Read(), Does.StartWith("-WRONGPASS"), $"{round}");
            _cluster.RunFor(10);
            Assert.That(client.IsClosed, Is.EqualTo(deletes), $"{round}");
            Change(round, () => late.Send("AUTH ann pw"), $"ACL SETUSER ann reset on >pw {_rights}");
            Assert.That(late.Read(), Is.EqualTo("OK"), $"{round}");
        }

        private void Change(Round round, Action meanwhile, string? command = null)
        {
            SimulatedNode node = _cluster[round.Node];
            node.WithholdEntries(round.Lags);
            Assert.That(_admin.Call(command ?? $"ACL SETUSER {_user} {round.Change}"), Is.AnyOf("OK", "1"));
            if (round is { Form: Form.AfterSnapshot, Lags: false })
            {
                _cluster.Converge();
                node.Post(() => node.Server.Host.ApplyLoop.Post(node.Server.Host.ReloadData));
                _cluster.RunFor(1);
            }

            meanwhile();
            _cluster.RunFor(5);
            node.WithholdEntries(false);
        }

        private void Expect(Round round, string line, string[] replies, bool isAllowed, bool hasEffect)
        {
            Assert.That(replies.Any(IsDenial), Is.Not.EqualTo(isAllowed),
                $"{line} gets {string.Join(" | ", replies)} in {round}, with {_rights}");
            if (isAllowed && hasEffect && line.Split(' ')[0] is not ("CONFIG" or "ACL"))
                _expected.Run(line.StartsWith("BLPOP", StringComparison.Ordinal) ? ["LPOP", "b3"] : line.Split(' '));
        }

        private SimulatedClient LogIn(int node)
        {
            SimulatedClient client = _cluster[node].Connect();
            Assert.That(client.Call(_user == "default" ? "PING" : $"AUTH {_user} pw"), Does.Not.StartWith("-"));
            return client;
        }
    }
}
