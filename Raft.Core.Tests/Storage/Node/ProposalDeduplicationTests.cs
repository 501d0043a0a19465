using NUnit.Framework;
using Raft.Storage.Driver;

namespace Raft.Core.Tests.Storage.Node;

/// <summary>
/// Three members propose through the leader while connections break, leaders change and lose entries, and some
/// proposals are refused or deferred. Each proposal takes effect once and in order, and its proposer learns the outcome
/// unless a snapshot covers the entry.
/// </summary>
internal sealed class ProposalDeduplicationTests
{
    [Test]
    public void EachProposal_TakesEffectOnce_InOrder([Range(0, 9)] int block)
    {
        for (int seed = block * 200; seed < (block + 1) * 200; seed++)
        {
            try
            {
                Cluster cluster = new(seed);
                cluster.Run(steps: 400);
                cluster.Finish();
            }
            catch (Exception exception)
            {
                Assert.Fail($"seed {seed}: {exception}");
            }
        }
    }

    /// <summary>
    /// A leader skips a sequence number below one that it has accepted, so its proposer would wait forever.
    /// </summary>
    [Test]
    public void SequenceNumbersIncrease_AfterATermAsLeaderWithCapacityForOne()
    {
        OutstandingProposals<int> named = new();
        for (int value = 1; value <= 2; value++)
        {
            named.Add(new byte[] { 0 }, value);
            Assert.That(named.TryPrepareNext(term: 5, out _) && named.MarkSent(term: 5) == value);
        }

        named.TryResolve(new EntryId(6, 10), sequence: 0, out _);
        Assert.That(named.TryPrepareNext(term: 6, out OutstandingProposal<int> appended));
        named.Drop();
        named.AddAppended(new EntryId(6, 11), appended.Payload, appended.Waiter);

        named.TryResolve(new EntryId(7, 11), sequence: 0, out _);
        List<(int Value, long Number)> sent = [];
        while (named.TryPrepareNext(term: 7, out OutstandingProposal<int> next))
            sent.Add((next.Waiter, named.MarkSent(term: 7)));

        Assert.That(sent, Is.EqualTo(new[] { (1, 3L), (2, 4L) }));
    }

    [Test]
    public void TheEntryOfAnAbandonedProposal_CompletesNoOtherProposal()
    {
        OutstandingProposals<string> named = new();
        named.Add(new byte[] { 0 }, "first");
        long late = named.MarkSent(term: 5);
        named.Abandon(1, static (_, _) => false);
        named.Add(new byte[] { 0 }, "second");
        long number = named.MarkSent(term: 5);

        Assert.That(named.TryResolve(new EntryId(5, 10), late, out _), Is.False);
        Assert.That(named.TryResolve(new EntryId(5, 11), number, out string waiter));
        Assert.That(waiter, Is.EqualTo("second"));
    }

    [Test]
    public void AProposalThatWaitsOn_KeepsItsPlaceAmongThoseThatRemain()
    {
        OutstandingProposals<string> named = new();
        foreach (string name in (string[])["set", "pop", "unsent", "recent"])
            named.Add(new byte[] { 0 }, name);

        named.MarkSent(term: 5);
        long pop = named.MarkSent(term: 5);

        Assert.That(named.Abandon(3, static (proposal, _) => proposal.Waiter == "pop"),
            Is.EqualTo([("set", true), ("unsent", false)]));
        Assert.That((named.Count, named.Overdue), Is.EqualTo((2, 1)));
        Assert.That(named.TryResolve(new EntryId(5, 10), pop, out string waiter) ? waiter : null, Is.EqualTo("pop"));
        Assert.That((named.Count, named.Overdue), Is.EqualTo((1, 0)));
    }

    private sealed record Entry(EntryId Id, int Member, long Number, int Value);

    private sealed record Message(long Term, long Oldest, bool IsFirst, List<(long Number, int Value)> Proposals);

    private sealed class Member
    {
        public OutstandingProposals<int> Named { get; } = new();

        public PendingProposals<int> Pending { get; } = new();

        public Queue<Message> ToLeader { get; } = new();

        public Queue<(long Number, byte Reason)> FromLeader { get; } = new();

        public List<int> Proposed { get; } = [];

        public List<int> Answered { get; } = [];

        public HashSet<int> Refused { get; } = [];

        /// <summary>Proposals with an unknown outcome, which a snapshot may cover.</summary>
        public HashSet<int> Lost { get; } = [];

        public bool IsNewConnection { get; set; } = true;

        public long SentTerm { get; set; }

        public int Applied { get; set; }
    }

    private sealed class Cluster(int seed)
    {
        private const byte PutOff = 1;
        private const byte Never = 2;

        private readonly Random _random = new(seed);
        private readonly Member[] _members = [new(), new(), new()];
        private readonly List<Entry> _log = [new(new EntryId(1, 1), -1, 0, 0)];
        private readonly ProposalDeduplicator[] _taken = [new(), new(), new()];
        private long _term = 1;
        private int _leader;
        private int _committed = 1;
        private int _values;

        public void Run(int steps)
        {
            for (int step = 0; step < steps; step++)
            {
                int member = _random.Next(3);
                switch (_random.Next(15))
                {
                    case < 4:
                        Propose(member);
                        break;
                    case < 6:
                        Forward(member);
                        break;
                    case < 8:
                        Deliver(member);
                        break;
                    case 8:
                        Hear(member);
                        break;
                    case 9:
                        Commit();
                        break;
                    case < 12:
                        Apply(member);
                        break;
                    case 12 when _random.Next(3) == 0:
                        Break(member);
                        break;
                    case 13 when _random.Next(4) == 0:
                        Elect(_random.Next(3));
                        break;
                    case 14 when _random.Next(3) == 0:
                        Install(member);
                        break;
                }
            }
        }

        /// <summary>Ends all faults; every proposal must then complete.</summary>
        public void Finish()
        {
            for (int round = 0; round < 1000 && _members.Any(member => member.Answered.Count < member.Proposed.Count); round++)
            {
                for (int member = 0; member < 3; member++)
                {
                    _members[member].IsNewConnection = true; // its retransmission timeout has expired
                    Forward(member);
                    while (_members[member].ToLeader.Count > 0)
                        Deliver(member);

                    while (_members[member].FromLeader.Count > 0)
                        Hear(member);
                }

                _committed = _log.Count;
                for (int member = 0; member < 3; member++)
                {
                    while (_members[member].Applied < _committed)
                        Apply(member);
                }
            }

            for (int member = 0; member < 3; member++)
            {
                Member one = _members[member];
                Assert.That(one.Answered, Is.EqualTo(one.Proposed), "answered in the order of asking");
                int[] applied = [.. _log.Where(entry => entry.Member == member).Select(entry => entry.Value)];
                Assert.That(applied, Is.EqualTo(one.Proposed.Where(value => !one.Refused.Contains(value)
                    && (!one.Lost.Contains(value) || applied.Contains(value)))), "applied once, in order");
            }
        }

        private void Propose(int number)
        {
            Member member = _members[number];
            int value = ++_values;
            member.Proposed.Add(value);
            if (number == _leader && !member.Named.HasProposals)
                member.Pending.Add(Append(number, 0, value), value);
            else
                member.Named.Add(BitConverter.GetBytes(value), value);
        }

        private void Forward(int number)
        {
            Member member = _members[number];
            if (number == _leader)
            {
                while (member.Named.TryPrepareNext(_term, out OutstandingProposal<int> own))
                {
                    member.Pending.Add(Append(number, 0, own.Waiter), own.Waiter);
                    member.Named.Drop();
                }

                return;
            }

            if (member.IsNewConnection && member.SentTerm == _term)
                member.Named.Rewind();

            List<(long, int)> sent = [];
            while (sent.Count < 5 && member.Named.TryPrepareNext(_term, out OutstandingProposal<int> next))
                sent.Add((member.Named.MarkSent(_term), next.Waiter));

            if (sent.Count > 0)
            {
                member.ToLeader.Enqueue(new Message(
                    _term, member.Named.OldestSequence, member.IsNewConnection || member.SentTerm != _term, sent));
                (member.SentTerm, member.IsNewConnection) = (_term, false);
            }
        }

        private void Deliver(int number)
        {
            if (!_members[number].ToLeader.TryDequeue(out Message? message) || message.Term != _term || number == _leader
                || _taken[_leader].Begin(_term, number, message.Oldest, message.IsFirst) is not { } run)
            {
                return;
            }

            foreach ((long name, int value) in message.Proposals)
            {
                if (!run.IsNew(name, out byte refused))
                {
                    if (refused != 0)
                        _members[number].FromLeader.Enqueue((name, refused));

                    continue;
                }

                if (_random.Next(30) == 0)
                {
                    run.AcceptsProposals = false;
                    _members[number].FromLeader.Enqueue((name, PutOff));
                    return;
                }

                if (value % 11 == 0)
                {
                    run.Refuse(name, Never);
                    _members[number].FromLeader.Enqueue((name, Never));
                }
                else
                {
                    run.RecordAppended(name);
                    Append(number, name, value);
                }
            }
        }

        private void Hear(int number)
        {
            Member member = _members[number];
            if (!member.FromLeader.TryDequeue(out (long Number, byte Reason) answer))
                return;

            if (answer.Reason == PutOff)
                member.IsNewConnection = true;
            else
                member.Named.RecordRefusal(answer.Number, answer.Reason);

            AnswerRefused(member, 0);
        }

        private void Commit()
        {
            int index = _random.Next(_committed, _log.Count + 1);
            if (_log[index - 1].Id.Term == _term)
                _committed = index;
        }

        private void Apply(int number)
        {
            Member member = _members[number];
            if (member.Applied >= _committed)
                return;

            Entry entry = _log[member.Applied++];
            long name = entry.Member == number ? entry.Number : 0;
            while (member.Pending.TryResolve(entry.Id, out int own, out ProposalFate fate))
            {
                Assert.That((own, fate), Is.EqualTo((entry.Value, ProposalFate.Committed)));
                member.Answered.Add(own);
            }

            AnswerRefused(member, name);
            if (member.Named.TryResolve(entry.Id, name, out int waiter))
            {
                Assert.That((entry.Member, waiter), Is.EqualTo((number, entry.Value)), "the entry is whose it says");
                member.Answered.Add(waiter);
            }
        }

        /// <summary>Closes a member's connections and drops the frames in flight.</summary>
        private void Break(int number)
        {
            _members[number].FromLeader.Clear();
            if (_random.Next(2) == 0)
                return; // detected by the retransmission timeout

            _members[number].ToLeader.Clear();
            _members[number].IsNewConnection = true;
        }

        /// <summary>Elects a leader. Uncommitted entries may or may not survive.</summary>
        private void Elect(int leader)
        {
            Member old = _members[_leader];
            while (old.Pending.TryAbandon(out EntryId id, out int value))
                old.Named.AddAppended(id, BitConverter.GetBytes(value), value);

            int kept = _random.Next(_committed, _log.Count + 1);
            _log.RemoveRange(kept, _log.Count - kept);
            (_leader, _term) = (leader, _term + 1);
            Append(-1, 0, 0);
            foreach (Member member in _members)
                member.FromLeader.Clear(); // the new leader has a connection of its own
        }

        private EntryId Append(int member, long number, int value)
        {
            EntryId id = new(_term, _log.Count + 1);
            _log.Add(new Entry(id, member, number, value));
            return id;
        }

        /// <summary>A member receives a snapshot instead of entries.</summary>
        private void Install(int number)
        {
            Member member = _members[number];
            if (number == _leader || member.Applied >= _committed)
                return;

            member.Applied = _random.Next(member.Applied + 1, _committed + 1);
            Entry[] held = [.. _log.Take(member.Applied).Where(entry => entry.Member == number)];
            long latest = held.Select(entry => entry.Number).DefaultIfEmpty().Max();
            EntryId last = _log[member.Applied - 1].Id;
            while (member.Named.TryTakeCoveredBySnapshot(last, latest, out OutstandingProposal<int> lost))
            {
                member.Lost.Add(lost.Waiter);
                member.Answered.Add(lost.Waiter);
            }

            if (member.Answered.Count < member.Proposed.Count)
            {
                int next = member.Proposed[member.Answered.Count];
                Assert.That(held.Select(entry => entry.Value), Does.Not.Contain(next), "it would take effect twice");
            }
        }

        private static void AnswerRefused(Member member, long applied)
        {
            while (member.Named.TryTakeRefused(applied, out int waiter, out _))
            {
                member.Refused.Add(waiter);
                member.Answered.Add(waiter);
            }
        }
    }
}
