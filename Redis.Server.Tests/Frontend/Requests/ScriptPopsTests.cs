using System.Text;
using NUnit.Framework;
using Redis.Server.Frontend.Requests;

namespace Redis.Server.Tests.Frontend.Requests;

internal sealed class ScriptPopsTests
{
    [TestCase("return redis.call('RPOP', KEYS[1])", ExpectedResult = true)]
    [TestCase("local due = redis.call('zrange', 'z', 0, 0) redis.call('zrem', 'z', due[1])", ExpectedResult = true)]
    [TestCase("local all = redis.call('lrange', 'l', 0, -1) redis.pcall('del', 'l')", ExpectedResult = true)]
    [TestCase("return redis.call('set', 'k', 0, 'GET')", ExpectedResult = true)]
    [TestCase("local call = redis.call return call('incr', 'n')", ExpectedResult = true)]
    [TestCase("#!lua name=l\nredis.register_function('f', function() redis.call('spop', 's') end)",
        ExpectedResult = true)]
    [TestCase("#!lua\nredis.call('incr', 'n') redis.call('expire', 'n', 9)", ExpectedResult = false)]
    [TestCase("redis.call('set', 'k', 1) redis.call('rpush', 'l', 1)", ExpectedResult = false)]
    [TestCase("return 'unfinished", ExpectedResult = false)]
    public bool AScript_MayPop_UnlessItEvidentlyRemovesNothing(string source)
    {
        using LocalExecutor node = new();
        return ScriptPops.MayPop(node.Context.Table, Encoding.ASCII.GetBytes(source));
    }
}
