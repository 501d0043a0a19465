using System.Text;
using NUnit.Framework;
using Redis.Server.Proxy;

namespace Redis.Server.Tests.Proxy;

internal sealed class ReplyScannerTests
{
    private static readonly string[] Scalars =
    [
        "+OK\r\n", "-ERR x\r\n", ":-1\r\n", "$-1\r\n", "*-1\r\n", "_\r\n", ",1.5\r\n", "#t\r\n", "(12\r\n",
        "$0\r\n\r\n", "$5\r\n*1\r\n$\r\n", "=5\r\ntxt:a\r\n", "!1\r\nx\r\n",
    ];

    [Test]
    public void AReply_EndsWhereItShould_HoweverItIsSplit()
    {
        Random random = new(1);
        ReplyScanner scanner = default;
        for (int run = 0; run < 2000; run++)
        {
            string reply = Generate(random, depth: 3);
            byte[] input = Encoding.Latin1.GetBytes(reply + Generate(random, depth: 1));
            for (int known = 0; known < reply.Length; known += random.Next(1, 8))
                Assert.That(scanner.Scan(input.AsSpan(0, known)), Is.Zero, reply);

            Assert.That(scanner.Scan(input), Is.EqualTo(reply.Length), reply);
        }
    }

    [Test]
    public void DamagedReplies_AreMeasuredOrRefused()
    {
        Random random = new(1);
        int refused = 0;
        for (int run = 0; run < 20_000; run++)
        {
            byte[] input = Encoding.Latin1.GetBytes(Generate(random, depth: 3));
            input[random.Next(input.Length)] = random.GetItems("*$%|-09\r\nx"u8, 1)[0];
            try
            {
                Assert.That(default(ReplyScanner).Scan(input), Is.InRange(0, input.Length));
            }
            catch (FormatException)
            {
                refused++;
            }
        }

        Assert.That(refused, Is.Positive);
    }

    private static string Generate(Random random, int depth)
    {
        if (depth == 0 || random.Next(3) == 0)
            return Scalars[random.Next(Scalars.Length)];

        char type = "*~>%|"[random.Next(5)];
        int count = random.Next(4);
        int values = type switch { '%' => 2 * count, '|' => 2 * count + 1, _ => count };
        return $"{type}{count}\r\n"
            + string.Concat(Enumerable.Range(0, values).Select(_ => Generate(random, depth - 1)));
    }
}
