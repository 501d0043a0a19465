using NUnit.Framework;
using Redis.Server.Frontend.Memory;

namespace Redis.Server.Tests.Frontend.Memory;

/// <summary>TLS clients at a node whose container has 256 MB, of which the process may take almost 243.</summary>
internal sealed class TlsMemoryTests
{
    private const long MaxData = 126 << 20;
    private const long Ceiling = 243 << 20;

    [TestCase(MaxData, 300, 120)]
    [TestCase(MaxData, 600, 60)]
    [TestCase(10 << 20, 1200, 120)]
    public void ClientsThatFit_AreServed_AndCostNoKeyAndNoCollection(long data, int clients, int kilobytes)
    {
        Process process = new() { IsCache = true, Data = data, BytesPerClient = kilobytes << 10 };

        Assert.That(process.Connect(clients), Is.EqualTo(clients));
        Assert.That((process.Data, process.Releases), Is.EqualTo((data, 0)));
    }

    [Test]
    public void ACache_EvictsForItsClients_AndGrowsAgainWhenTheyLeave()
    {
        Process process = new() { IsCache = true };

        Assert.That(process.Connect(700), Is.EqualTo(700));
        Assert.That(process.Data, Is.InRange(75 << 20, 90 << 20));
        Assert.That(process.Peak, Is.AtMost(Ceiling));

        process.Clients = 200;
        process.Run(10);
        Assert.That(process.Memory.DataLimit, Is.AtLeast(MaxData));
    }

    [Test]
    public void ACache_EvictsAgain_WhenTheProcessGrowsWithoutNewClients()
    {
        Process process = new() { IsCache = true };
        Assert.That(process.Connect(600), Is.EqualTo(600));
        long data = process.Data;

        process.OtherBytes += 12 << 20;
        process.Run(10);

        Assert.That(process.Data, Is.LessThan(data - (10 << 20)));
        Assert.That(process.Clients, Is.EqualTo(600));
    }

    [TestCase(true, 63, 900)]
    [TestCase(false, 126, 400)]
    public void WhenNoMoreMayBeEvicted_NewClientsAreRefused_UntilOthersLeave(bool isCache, int megabytes, int least)
    {
        Process process = new() { IsCache = isCache };

        int accepted = process.Connect(2000);

        Assert.That(accepted, Is.InRange(least, least + 120));
        Assert.That((process.Clients, process.Data >> 20), Is.EqualTo((accepted, (long)megabytes)));
        Assert.That(process.Peak, Is.AtMost(Ceiling));
        int releases = process.Releases;
        process.Run(600);
        Assert.That(process.Releases - releases, Is.AtMost(3), "a minute at the limit");

        process.Clients -= 100;
        process.Run(10);
        Assert.That(process.Connect(10), Is.EqualTo(10));
    }

    [Test]
    public void TheWarning_NamesTheAssumedLimit_AndTheVariableThatMaySetIt()
    {
        Process process = new();

        Assert.That(process.Connect(600), Is.LessThan(600));
        Assert.That(process.Warnings[0], Does.Contain("within 256 MB").And.Contain("DOTNET_GCHeapHardLimit"));
    }

    [Test]
    public void AFollowerWhoseDataGrows_ClosesOnlyTheClientsThatNoLongerFit()
    {
        Process process = new() { Data = 0 };
        Assert.That(process.Connect(1200), Is.EqualTo(1200));

        for (; process.Data < MaxData; process.Data += 1 << 20)
            process.Run(1);

        Assert.That(process.Clients, Is.InRange(430, 500));
        Assert.That(process.Peak, Is.AtMost(Ceiling + (2 << 20)));
    }

    [Test]
    public void ClientsThatAllGrowAtOnce_AreClosedBeforeTheNextCheck()
    {
        Process process = new() { BytesPerClient = 60 << 10 };
        int clients = process.Connect(800);

        for (int client = 0; client < clients; client++)
        {
            if (process.Memory.MayGrow() && process.Memory.MayGrow())
                process.OtherBytes += 60 << 10;
            else
                process.Clients--;
        }

        Assert.That(clients, Is.EqualTo(800));
        Assert.That(process.Clients, Is.InRange(400, 700));
        Assert.That(process.Peak, Is.AtMost(Ceiling + (2 << 20)));
    }

    [Test]
    public void AFewClients_AreNotBlamed_ForAProcessThatIsTooLarge()
    {
        Process process = new() { IsCache = true, OtherBytes = 110 << 20 };

        Assert.That(process.Connect(100), Is.EqualTo(100));
        Assert.That((process.Clients, process.Data, process.Memory.MayGrow()), Is.EqualTo((100, MaxData, true)));
    }

    [Test]
    public void ClientsThatMayNotBeClosed_DoNotStopTheProcessAtEveryCheck()
    {
        Process process = new() { Data = 0, AreClientsExempt = true };
        Assert.That(process.Connect(520), Is.EqualTo(520));

        process.Data = MaxData;
        process.Run(600);

        Assert.That((process.Clients, process.Memory.IsExhausted), Is.EqualTo((520, true)));
        Assert.That(process.Releases, Is.AtMost(8), "a minute at the limit");
    }

    [Test]
    public void ACacheWithoutKeysToEvict_IsNotMeasuredTwiceASecond()
    {
        Process process = new() { IsCache = true, HasVictims = false };
        Assert.That(process.Connect(400), Is.EqualTo(400));
        int releases = process.Releases;

        process.Run(600);

        Assert.That(process.Memory.DataLimit, Is.LessThan(MaxData));
        Assert.That(process.Releases - releases, Is.AtMost(3), "a minute at the limit");
    }

    [Test]
    public void AProcessBeyondTheAssumedContainer_ServesAllClients()
    {
        Process process = new() { IsCache = true, OtherBytes = 200 << 20 };
        process.Run(1);

        Assert.That(process.Connect(1000), Is.EqualTo(1000));
        Assert.That((process.Clients, process.Data), Is.EqualTo((1000, MaxData)));
        Assert.That((process.Memory.MayGrow(), process.Memory.MayShakeHands(1000)), Is.EqualTo((true, true)));
    }

    [TestCase(MaxData, 500, true)]
    [TestCase(MaxData, 2000, false)]
    [TestCase(0, 2000, true)]
    public void HandshakesThatArriveTogether_AreCountedBeforeTheyTakeMemory(long data, int pending, bool expected)
    {
        Process process = new() { Data = data };
        process.Run(1);

        Assert.That(process.Memory.MayShakeHands(pending), Is.EqualTo(expected));
    }

    [Test]
    public void ASecondWaveOfClients_IsTreatedAsTheFirst([Values] bool isCache)
    {
        Process process = new() { IsCache = isCache };
        int accepted = process.Connect(700);
        long data = process.Data;
        int warnings = process.Warnings.Count;
        process.Clients = 0;
        process.Run(10);
        Assert.That(process.Memory.DataLimit, Is.AtLeast(MaxData));

        process.Data = MaxData;
        Assert.That((process.Connect(200), process.Data), Is.EqualTo((200, MaxData)));
        Assert.That((200 + process.Connect(500), process.Data), Is.EqualTo((accepted, data)));
        Assert.That(process.Warnings, Has.Count.EqualTo(2 * warnings));
    }

    private sealed class Process
    {
        private readonly ResidentLimit _limit;

        public Process()
        {
            _limit = new ResidentLimit(256 << 20, Measure, () => Releases++);
            Memory = new TlsMemory(_limit, () => Clients, Close, new ListLogger(Warnings));
        }

        public TlsMemory Memory { get; }

        public List<string> Warnings { get; } = [];

        public bool IsCache { get; init; }

        public bool HasVictims { get; init; } = true;

        public bool AreClientsExempt { get; init; }

        public int BytesPerClient { get; init; } = 120 << 10;

        public long Data { get; set; } = MaxData;

        public long OtherBytes { get; set; } = 56 << 20;

        public int Clients { get; set; }

        public int Releases { get; private set; }

        public long Peak { get; private set; }

        /// <summary>Lets a hundred clients arrive each second, and returns how many were accepted.</summary>
        public int Connect(int count)
        {
            int accepted = 0;
            for (int client = 1; client <= count; client++)
            {
                if (Memory.MayShakeHands(pending: 1))
                    (accepted, Clients) = (accepted + 1, Clients + 1);

                Run(client % 10 == 0 ? 1 : 0);
            }

            return accepted;
        }

        public void Run(int checks)
        {
            for (int check = 0; check < checks; check++)
            {
                _limit.MakeSpaceFor(0);
                Memory.Check(Data, IsCache ? MaxData : null);
                Data = HasVictims ? Math.Min(Data, Memory.DataLimit) : Data;
            }
        }

        private int Close(int count)
        {
            int closed = AreClientsExempt ? 0 : count;
            Clients -= closed;
            return closed;
        }

        private long Measure()
        {
            long bytes = Data + OtherBytes + ((long)Clients * BytesPerClient);
            Peak = Math.Max(Peak, bytes);
            return bytes;
        }
    }
}
